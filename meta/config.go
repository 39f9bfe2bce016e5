package meta

import (
	"log/slog"
	"net"
	"os"
	"slices"
	"strconv"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/vfs"
	"strake/meta/replica"
	"strake/meta/server"
	"strake/meta/state"
)

// formable reports whether n servers may form a cell. An even number tolerates no more failures than one server
// fewer, and each server beyond five adds a write for little benefit.
func formable(n int) bool { return n == 1 || n == 3 || n == 5 }

// Config says how a metadata server runs.
type Config struct {
	// Listen is the HOST:PORT for both the API and raft.
	Listen string
	// Advertise is the HOST:PORT at which the others reach this server, and is its permanent name. If it is empty,
	// the listen address is used.
	Advertise string
	// Dir is the server's own directory. It is created if it is missing.
	Dir string
	// Peers are the advertised addresses of the servers that form the cell. Each of them must have the same list. If
	// it is empty, this server forms the cell alone. Once the cell has formed, its own record of its members applies
	// instead. A server that is not in its own Peers forms no cell, and waits until it is added to the cell
	// of those peers.
	Peers []string
	// Directory is an etcd URL (see discovery.Address), or empty to run without etcd. The server registers there. If
	// no Peers are given, the first Bootstrap servers to register form the cell.
	Directory string
	Bootstrap int

	// Metrics is the HOST:PORT of the Prometheus endpoint; empty means none.
	Metrics string

	// RenewExpired makes the server renew certificates that have expired, to revive a cell.
	RenewExpired bool
	// NoObjective forms a cell without the default latency objective. Only tests set it.
	NoObjective bool

	Policy      network.Policy
	Logger      *slog.Logger
	Version     string        // the program's version, for display
	ShardLength int64         // for a new cell, in bytes; 0 means layout.DefaultShardLength
	SessionTTL  time.Duration // 0 means 6 s
	// RebuildAfter is how long a chunk server may be down before its shards are rebuilt elsewhere. 0
	// means 10 minutes.
	RebuildAfter time.Duration

	// Ready, if set, is called by Run once the server has opened its directory and listens. The cell
	// need not have a leader by then.
	Ready func()

	// FS, Timing and Raft are for tests. FS, if set, replaces Dir. Timing and Raft shorten the timeouts.
	FS     vfs.FS
	Timing server.Timing
	Raft   replica.Timing
	// reads returns the state version that this server claims to read. Only tests set it.
	reads func() uint32
}

// Check returns the error with which Start would refuse the configuration. It opens no directory
// and no port.
func (c Config) Check() error {
	bound := &net.TCPAddr{IP: net.IPv4(127, 0, 0, 1), Port: 1} // placeholder for the address that Listen resolves to
	if host, port, _ := net.SplitHostPort(c.Listen); host == "" || net.ParseIP(host).IsUnspecified() {
		bound.IP = net.IPv4zero
		bound.Port, _ = strconv.Atoi(port)
	}
	_, err := c.check(bound)
	return err
}

// check validates the configuration and fills in the defaults. bound is the address that the server listens on.
func (c Config) check(bound net.Addr) (Config, error) {
	if c.Advertise == "" {
		c.Advertise = c.Listen // the name as it was given, not what it resolved to
		if host, port, err := net.SplitHostPort(c.Listen); err != nil || host == "" || port == "0" {
			c.Advertise = bound.String()
		}
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	if c.Directory != "" && len(c.Peers) == 0 && !formable(c.Bootstrap) {
		return c, errs.New(errs.InvalidArgument, "start", "%d servers form the cell, want 1, 3 or 5", c.Bootstrap).
			WithHint("use --bootstrap 3, or list the servers with --peers")
	}
	if c.Directory == "" && len(c.Peers) == 0 {
		c.Peers = []string{c.Advertise}
	}
	c.Peers = slices.Clone(c.Peers)
	slices.Sort(c.Peers)
	if len(slices.Compact(slices.Clone(c.Peers))) != len(c.Peers) {
		return c, errs.New(errs.InvalidArgument, "start", "a peer is listed twice").WithHint("name each server once in --peers")
	}
	if n := len(c.Peers); slices.Contains(c.Peers, c.Advertise) && !formable(n) {
		return c, errs.New(errs.InvalidArgument, "start", "%d peers, want 1, 3 or 5", n).
			WithHint("a server that joins later lists existing members in --peers, not itself, and waits for: strake meta add ADDRESS")
	}
	for _, a := range append([]string{c.Advertise}, c.Peers...) {
		if err := checkReachable(a); err != nil {
			return c, errs.Wrap(err, "start")
		}
	}
	if c.ShardLength == 0 {
		c.ShardLength = layout.DefaultShardLength
	}
	if c.ShardLength < layout.FirstShardLength || c.ShardLength > layout.MaxShardLength || c.ShardLength&(c.ShardLength-1) != 0 {
		return c, errs.New(errs.InvalidArgument, "start", "shard length %d: must be a power of two from %d to %d",
			c.ShardLength, layout.FirstShardLength, layout.MaxShardLength)
	}
	if c.reads == nil {
		c.reads = func() uint32 { return state.Version }
	}
	if c.SessionTTL != 0 {
		c.Timing.SessionTTL = c.SessionTTL
	}
	if c.RebuildAfter != 0 {
		c.Timing.RebuildAfter = c.RebuildAfter
	}
	return c, nil
}

// checkReachable returns an error if other servers could not reach a server at address.
func checkReachable(address string) error {
	host, port, err := net.SplitHostPort(address)
	if ip := net.ParseIP(host); err != nil || port == "" || port == "0" || host == "" || ip != nil && ip.IsUnspecified() {
		return errs.New(errs.InvalidArgument, "", "%q is not an address that others can reach", address).
			WithHint("set --advertise to HOST:PORT")
	}
	return nil
}

// open returns the file system of the server's directory.
func (c Config) open() (vfs.FS, error) {
	if c.FS != nil {
		return c.FS, nil
	}
	if c.Dir == "" {
		return nil, errs.New(errs.InvalidArgument, "start", "no directory").WithHint("set --dir DIRECTORY")
	}
	if err := os.MkdirAll(c.Dir, 0o700); err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "create the directory")
	}
	fs, err := vfs.NewOS(c.Dir)
	return fs, errs.As(err, errs.InvalidArgument, "open the directory")
}
