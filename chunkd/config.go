package chunkd

import (
	"cmp"
	"log/slog"
	"math"
	"net"
	"os"
	"path/filepath"
	"strconv"
	"strings"
	"time"

	"golang.org/x/sys/unix"

	"github.com/prometheus/client_golang/prometheus"
	"google.golang.org/grpc"

	"strake/chunkd/readcache"
	"strake/chunkd/server"
	"strake/internal/cpuyield"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/vfs"
)

const (
	// controlOffset is added to the data port to get the default control port.
	controlOffset = 1000
	// defaultDrain bounds how long shutdown waits for requests in flight.
	defaultDrain = 10 * time.Second
	maxDevices   = 64
)

// Recoverer runs jobs for the metadata leader, acting as a client of the cell.
type Recoverer interface {
	server.Recoverer
	// Follow sets the cell's ID and its current metadata addresses, in the format of Config.Cell.
	Follow(cell layout.CellID, addresses string)
}

// Config configures a chunk server.
type Config struct {
	Cell             string      // metadata addresses, comma-separated
	Listen           string      // address to listen on for data
	Control          string      // control address; empty means Listen's host and port + 1000 (any port for port 0)
	Advertise        string      // data address to advertise to clients; empty means the one listened on
	AdvertiseControl string      // control address to advertise; empty means the one listened on
	Domain           string      // failure domain, zone/rack/host, outermost first; empty means the host's name
	Devices          []string    // directories
	Tier             layout.Tier // tier of all devices
	Emulate          string      // a vfs.Shape's spec for each device; empty means none
	FIFO             bool        // no quality of service: devices serve in the order of arrival
	Calibrate        bool        // calibrate each device for up to a second after startup

	// AllowFormat permits formatting empty directories even if the cell is missing a device.
	AllowFormat bool
	// AcceptStale lists devices to use although the cell has seen a later incarnation.
	AcceptStale []uint64
	// DiskTimeout is how long startup waits for a slow disk once another disk is ready; default 5 s.
	DiskTimeout time.Duration
	// OpenFiles is how many file descriptors the server may use; 0 means the process's limit.
	OpenFiles int
	// ReserveBytes bounds the file on each device that makes room for deletes when its disk
	// is full; default 16 MiB. Tests whose disks cannot fill up start faster with less.
	ReserveBytes int64

	Metrics string // HOST:PORT of the Prometheus endpoint; empty means none

	Policy    network.Policy
	Recoverer Recoverer // nil means that RecoverVolume is refused
	// ServeNames registers the service that runs the name servers of file systems, and returns their metrics and a
	// function that stops them. If it is nil, this server runs no name servers.
	ServeNames func(grpc.ServiceRegistrar) (metrics prometheus.Collector, stop func())

	Limits  server.Limits
	Upkeep  Upkeep
	Tuning  Tuning
	Drain   time.Duration // timeout for requests in flight at shutdown; default 10 s
	Version string        // program version, for display
	Logger  *slog.Logger  // nil means no log lines

	// Ready, if set, is called once by Run: when the server serves, or earlier if it has passed its
	// own checks and cannot reach a metadata leader. A machine can thus boot while the cell is down.
	Ready func()

	// FS opens a device's directory; nil means the real file system. Tests substitute their own. Calls
	// overlap only if one blocks for a second.
	FS func(dir string) (vfs.FS, error)

	daemon      bool              // set by Run: the server announces its readiness and its stop
	yield       *cpuyield.Yielder // shared by all bulk work; created by Start
	blockHashes func() bool       // Server.storesBlockHashes, for the stores
	stalls      *stalls           // outlives a restart by Run
	files       fileBudget
	cache       *readcache.Cache
}

// Upkeep sets the pace of rebuild, scrub and orphan removal. Zero fields take the defaults of [JanitorConfig].
type Upkeep struct {
	RebuildRate int64         // maximum bytes per second that this server's rebuilds write; 0 means no limit
	ScrubRate   int64         // bytes per second that a requested scrub reads from each device
	ScrubCycle  time.Duration // period in which each device is scrubbed once; a negative value means never
	SweepEvery  time.Duration // interval between scans for orphaned shards
}

// Check returns the error with which Start would refuse the configuration on this machine, and
// logs the same warnings. It opens no device and no port. capacity, if not 0, is the size to which
// FS limits each device.
func (c Config) Check(capacity int64) error {
	if err := c.check(); err != nil {
		return err
	}
	if err := c.budgetFiles(); err != nil {
		return err
	}
	for _, pair := range [][2]string{{c.Listen, c.Advertise}, {c.Control, c.AdvertiseControl}} {
		if host, _, _ := net.SplitHostPort(pair[0]); pair[1] == "" && (host == "" || net.ParseIP(host).IsUnspecified()) {
			return wildcardError(pair[0])
		}
	}
	capacities := make([]int64, len(c.Devices))
	for i, dir := range c.Devices {
		if s := (unix.Statfs_t{}); unix.Statfs(dir, &s) == nil {
			capacities[i] = min(int64(s.Blocks)*int64(s.Bsize), cmp.Or(capacity, math.MaxInt64))
		}
	}
	plan, err := c.plan(capacities)
	if err != nil {
		return err
	}
	c.warnIfReduced(plan)
	_, err = c.Tuning.newEngine()
	return err
}

// check validates the configuration and fills in defaults.
func (c *Config) check() error {
	const op = "start chunk server"
	if len(c.Devices) == 0 || len(c.Devices) > maxDevices {
		return errs.New(errs.InvalidArgument, op, "%d devices, want 1 to %d", len(c.Devices), maxDevices).
			WithHint("give --device DIR for each device")
	}
	seen := map[string]bool{}
	for _, dir := range c.Devices {
		abs, err := filepath.Abs(dir)
		if err != nil {
			return errs.As(err, errs.InvalidArgument, "find device %s", dir)
		}
		if seen[abs] {
			return errs.New(errs.Busy, op, "directory %s is given twice", dir).WithHint("each device has a directory of its own")
		}
		seen[abs] = true
	}
	if c.Control == "" {
		control, err := controlFor(c.Listen)
		if err != nil {
			return err
		}
		c.Control = control
	}
	if c.Domain == "" {
		c.Domain, _ = os.Hostname()
	}
	if strings.Contains(c.Domain, "$") {
		return errs.New(errs.InvalidArgument, op, "the failure domain %q contains a variable that was not expanded", c.Domain).
			WithHint("write the variable's value; Kubernetes expands only $(NAME), and only if NAME is defined earlier in the container's env")
	}
	if c.Drain <= 0 {
		c.Drain = defaultDrain
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.DiskTimeout <= 0 {
		c.DiskTimeout = defaultDiskTimeout
	}
	if c.stalls == nil {
		c.stalls = newStalls(c.DiskTimeout)
	}
	if err := c.checkTuning(); err != nil {
		return err
	}
	return c.shaped()
}

// shaped sets the default FS, serializes calls to it, and adds device emulation if Emulate is set.
func (c *Config) shaped() error {
	if c.FS == nil {
		c.FS = shared()
	}
	c.FS = oneAtATime(c.FS)
	if c.Emulate == "" {
		return nil
	}
	spec, err := vfs.ParseShape(c.Emulate)
	if err != nil {
		return errs.Wrap(err, "emulate device")
	}
	below := c.FS
	c.FS = func(dir string) (vfs.FS, error) {
		fsys, err := below(dir)
		if err != nil {
			return nil, err
		}
		return vfs.NewShape(fsys, spec, vfs.NewPreciseClock()), nil
	}
	return nil
}

// controlFor returns the default control address for a data address.
func controlFor(data string) (string, error) {
	host, text, err := net.SplitHostPort(data)
	if err != nil {
		return "", errs.As(err, errs.InvalidArgument, "data address %q", data)
	}
	port, err := strconv.Atoi(text)
	if err != nil || port < 0 || port+controlOffset > 65535 {
		return "", errs.New(errs.InvalidArgument, "data address "+data, "no default for the control port above port %s", text).
			WithHint("give --control HOST:PORT")
	}
	if port > 0 {
		port += controlOffset
	}
	return net.JoinHostPort(host, strconv.Itoa(port)), nil
}

// advertised returns the address that peers should dial: the configured one, or else the listener's.
func advertised(configured string, l net.Listener) (string, error) {
	if configured != "" {
		return configured, nil
	}
	addr := l.Addr().String()
	if a, ok := l.Addr().(*net.TCPAddr); ok && a.IP.IsUnspecified() {
		return "", wildcardError(addr)
	}
	return addr, nil
}

func wildcardError(addr string) error {
	return errs.New(errs.InvalidArgument, "advertise "+addr, "clients cannot connect to a wildcard address").
		WithHint("give --advertise and --advertise-control HOST:PORT")
}
