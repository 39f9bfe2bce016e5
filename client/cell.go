package client

import (
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client/admin"
	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/gc"
	"strake/client/internal/peers"
	"strake/client/internal/reader"
	"strake/client/internal/session"
	"strake/client/internal/takeover"
	"strake/client/internal/volmap"
	"strake/client/internal/writer"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/yield"
	"strake/proto/transport"
)

const (
	// closeTimeout bounds how long Cell.Close waits for one volume.
	closeTimeout = 30 * time.Second
	// DefaultMemoryCap is the default of Config.MemoryCap, in bytes.
	DefaultMemoryCap = 256 << 20
)

// Config configures a connection to a cell. Only Addresses is required.
type Config struct {
	// Addresses are the metadata servers, `HOST:PORT[,HOST:PORT...]`.
	Addresses string
	// Owner identifies this client in messages. Default: program, host and PID.
	Owner string
	// MemoryCap bounds the payload that one volume keeps until it is flushed, in
	// bytes; WriteAt blocks at the cap. Default 256 MiB, at least 64 MiB.
	MemoryCap int64
	// MapCap bounds what the extent maps of all volumes hold in memory together, in
	// bytes: loaded pages, and changes since the newest map checkpoint, which are
	// never evicted. Default 256 MiB.
	MapCap int64
	// Logger receives operational events. Default: none.
	Logger *slog.Logger
	// Waiting, if not nil, is called when a call has been blocked for 5 s, and
	// periodically after that. The Logger gets the same reports. It must not block.
	Waiting func(Waiting)
	// Trace records every read, write, flush and discard of the cell's volumes. nil:
	// none.
	Trace *Trace
	// Meter counts and times them, by volume and class. nil: none.
	Meter *Meter
	// SharedBuffers says that other processes can write to the buffers of reads. A block that
	// fails its checksum there is read again, privately, before its shard is reported as corrupt.
	SharedBuffers bool
	// Network carries the connections. Default: TCP.
	Network Network
	// Deprecated: Tuning exists for strake's own tests. Leave it zero.
	Tuning Tuning

	transport transport.Transport // tests put another in
	yield     *yield.Yielder      // that the transport has; nil: a new one
	cell      layout.CellID       // the only one that may answer; 0: any
	janitor   bool                // others take its leases without force
}

// Waiting describes a call that has been blocked for at least 5 s. Its fields are:
//
//	Op     string        // the blocked operation: `create volume v`, `write v`
//	For    time.Duration // how long it has waited
//	Reason string        // what it is waiting for, and why
type Waiting = session.Waiting

// Network can replace TCP. The client calls only its Dial method.
type Network = network.Network

func (c Config) policy() network.Policy { return network.Policy{Network: c.Network} }

// Tuning changes how often background work runs. Zero fields select the defaults.
//
// Deprecated: Tuning exists for strake's own tests. Applications should leave it zero.
type Tuning struct {
	// MapHeaders is how many stripes make a map checkpoint due; default 1 Mi.
	MapHeaders int64
	// CloseHeaders is how many stripes trigger a checkpoint when a volume is closed;
	// default 512.
	CloseHeaders int64
	// CleanEvery is how often a writer checks whether its volume needs cleaning;
	// default 5 s, negative: never.
	CleanEvery time.Duration
}

func (c Config) withDefaults() Config {
	if c.Owner == "" {
		host, _ := os.Hostname()
		c.Owner = fmt.Sprintf("%s on %s, pid %d", filepath.Base(os.Args[0]), host, os.Getpid())
	}
	if c.MemoryCap == 0 {
		c.MemoryCap = DefaultMemoryCap
	}
	c.MemoryCap = max(c.MemoryCap, 64<<20)
	if c.MapCap == 0 {
		c.MapCap = 256 << 20
	}
	if c.Tuning.MapHeaders == 0 {
		c.Tuning.MapHeaders = extent.DueHeaders
	}
	if c.Tuning.CloseHeaders == 0 {
		c.Tuning.CloseHeaders = 512
	}
	if c.Tuning.CleanEvery == 0 {
		c.Tuning.CleanEvery = gc.DefaultInterval
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Cell is a connection to a cell. It is safe for concurrent use. Call Close when done.
type Cell struct {
	*admin.Client // the administrative methods, such as CreateVolume and Status

	cfg      Config
	session  *session.Session
	peers    *peers.Peers
	takeover *takeover.Manager
	log      *volmap.Log
	reading  *reader.Shared
	writing  *writer.Shared
	buffers  buffer.Pool
	maps     volmap.Budget

	mu      sync.Mutex
	volumes map[layout.VolumeID]*Volume // guarded by mu: those open for writing
	deposed map[*Volume]bool            // guarded by mu: handles that lost their lease to a later one here, until they are closed
	opening map[string]bool             // guarded by mu: names of volumes that are being opened for writing
	closed  bool                        // guarded by mu
	ended   chan struct{}               // closed when Close is done
	endErr  error                       // set before ended is closed
}

// Dial connects to a cell and opens a session there. It fails within 5 s when no
// metadata server answers; the error names the address tried and the reason.
func Dial(ctx context.Context, cfg Config) (*Cell, error) {
	cfg = cfg.withDefaults()
	if cfg.yield == nil {
		cfg.yield = yield.New()
	}
	c := &Cell{cfg: cfg, maps: volmap.Budget{Limit: cfg.MapCap}, volumes: map[layout.VolumeID]*Volume{}, deposed: map[*Volume]bool{},
		opening: map[string]bool{}, ended: make(chan struct{})}
	var err error
	c.session, err = session.Dial(ctx, cfg.Addresses, cfg.policy(), cfg.cell,
		session.Config{Owner: cfg.Owner, Janitor: cfg.janitor, Log: cfg.Logger, Waiting: cfg.Waiting, Writers: c.writers})
	if err != nil {
		return nil, err
	}
	t := cfg.transport
	if t == nil {
		t = transport.NewTCP(cfg.policy(), transport.Settings{Yield: cfg.yield})
	}
	c.peers = peers.New(c.session, t, cfg.yield)
	c.log = &volmap.Log{Session: c.session, Shards: c.peers}
	c.reading, c.writing = reader.NewShared(c.peers, &c.buffers), writer.NewShared(c.peers.Builder, cfg.yield, runtime.GOMAXPROCS(0))
	c.reading.SharedBuffers = cfg.SharedBuffers
	c.takeover = &takeover.Manager{Session: c.session, Catalog: c.log, Chunks: c.peers, Builder: c.peers.Builder, Coders: c.peers.Coders,
		RecoverApart: c.recoverApart, Reserve: func(n layout.VolumeName) (func(), error) {
			return func() { c.leave(n.String()) }, c.enter("take the volume over", n.String(), false)
		}}
	c.Client = admin.New(c.session, c.takeover, c.tags(), c.truncate)
	c.session.Start()
	return c, nil
}

// config is what another session with the same cell dials with, wherever that is by now.
func (c *Cell) config() Config {
	cfg := c.cfg
	cfg.cell, cfg.Addresses = c.session.Cell(), c.session.Conn.Whereabouts()
	return cfg
}

// Close closes the volumes that are still open for writing, allowing each 30 s to flush
// and release its lease, and then ends the session. It returns the first error. A second
// call waits for the first and returns the same result.
func (c *Cell) Close() error {
	open, first := c.shut()
	if !first {
		<-c.ended
		return c.endErr
	}
	ctx, cancel := context.WithTimeout(context.Background(), closeTimeout)
	defer cancel()
	var group errgroup.Group
	for _, v := range open {
		group.Go(func() error { return v.CloseContext(ctx) })
	}
	for _, v := range c.leftovers() {
		group.Go(func() error { _ = v.CloseContext(ctx); return nil }) // its error was told when it lost its lease
	}
	c.endErr = group.Wait()
	c.session.Close()
	c.peers.Close()
	c.reading.Close()
	close(c.ended)
	return c.endErr
}

// Abandon drops the connection as a process crash would: it flushes nothing, releases no
// lease, and leaves the session to expire. Unflushed writes may be lost. It waits only
// for pending reports of corrupt shards, for up to a second.
func (c *Cell) Abandon() {
	open, first := c.shut()
	if !first {
		<-c.ended
		return
	}
	c.session.Cancel()
	for _, v := range append(open, c.leftovers()...) {
		v.abandon()
	}
	c.peers.Close()
	c.reading.Close()
	c.session.Abandon()
	c.endErr = errs.New(errs.Closed, "", "the cell was abandoned")
	close(c.ended)
}

// shut lets no more volumes in and gives those that are open for writing; first
// is false when somebody else did.
func (c *Cell) shut() (open []*Volume, first bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return nil, false
	}
	c.closed = true
	for _, v := range c.volumes {
		open = append(open, v)
	}
	return open, true
}

// adopt registers a volume that is open for writing, for session events and
// Close. A handle of the same volume that is open here has lost its lease to it.
func (c *Cell) adopt(v *Volume) error {
	c.mu.Lock()
	old := c.volumes[v.id]
	var err error
	switch {
	case c.closed:
		err = errs.New(errs.Closed, "open "+v.name, "the cell is closed")
	case c.session.ID() != v.w.Lease().SessionID:
		err = errs.New(errs.LeaseLost, "open "+v.name, "the session ended while the volume was being opened").WithHint("open it again")
	default:
		c.volumes[v.id] = v
		if old != nil {
			c.deposed[old] = true
		}
	}
	c.mu.Unlock()
	if err == nil && old != nil {
		old.w.Lose(errs.New(errs.LeaseLost, "write "+v.name, "the volume was opened again, with Force"))
	}
	return err
}

// enter begins to open a volume for writing. The metadata service lets a session
// take a lease that it holds already, so who writes within this process is
// settled here.
func (c *Cell) enter(op, name string, force bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	held := c.opening[name]
	for _, v := range c.volumes {
		held = held || v.name == name && !force && v.w.Err() == nil
	}
	if held {
		return errs.New(errs.LeaseHeld, op, "%s has it open for writing in this process", c.cfg.Owner).
			WithHint("close it first, or open it with Force")
	}
	c.opening[name] = true
	return nil
}

func (c *Cell) leave(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.opening, name)
}

func (c *Cell) forget(v *Volume) {
	c.mu.Lock()
	defer c.mu.Unlock()
	delete(c.deposed, v)
	if c.volumes[v.id] == v {
		delete(c.volumes, v.id)
	}
}

// leftovers are the handles that lost their lease to a later one here and were
// not closed.
func (c *Cell) leftovers() (list []*Volume) {
	c.mu.Lock()
	defer c.mu.Unlock()
	for v := range c.deposed {
		list = append(list, v)
	}
	return list
}

// writers are the volumes that are open for writing.
func (c *Cell) writers() []session.Writer {
	c.mu.Lock()
	defer c.mu.Unlock()
	list := make([]session.Writer, 0, len(c.volumes))
	for _, v := range c.volumes {
		list = append(list, v.w)
	}
	return list
}
