package client

import (
	"cmp"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"sync"
	"sync/atomic"

	"strake/client/admin"
	"strake/client/internal/buffer"
	"strake/client/internal/extent"
	"strake/client/internal/gc"
	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/client/internal/volume"
	"strake/internal/cpuyield"
	"strake/internal/membudget"
	"strake/internal/network/rdma"
	"strake/proto/transport"
)

// DefaultMemoryCap is the default of Config.MemoryCap, in bytes.
const DefaultMemoryCap = 256 << 20

// Config configures a connection to a cell. Only Addresses is required. [LoadConfig] fills it in
// from the environment and the machine's configuration.
type Config struct {
	// Addresses are the metadata servers, `HOST:PORT[,HOST:PORT...]`.
	Addresses string
	// Owner identifies this client in messages. Default: program, host and PID.
	Owner string
	// Tenant confines the connection to one of the tenants that its certificate may act for.
	// Default: the certificate's first tenant, if it names any. See Cell.Tenant.
	Tenant string
	// Job names the reservation that reads and writes count against, if they are in its tenant
	// and class. The reservation need not exist. Default: STRAKE_JOB.
	Job string
	// Class is the QoS class of volumes that are opened without one. Default: STRAKE_CLASS, or
	// else each volume's own.
	Class string
	// MemoryCap bounds the payload that one volume keeps until it is flushed, in
	// bytes; WriteAt blocks at the cap. It is at least 64 MiB. By default it is 256 MiB, or less
	// while that would exceed the memory budget that a process has for all its streams.
	MemoryCap int64
	// MapCap bounds what the extent maps of all volumes hold in memory together, in
	// bytes: loaded pages, and changes since the newest map checkpoint, which are
	// never evicted. The default is a thirty-second of the memory that the process may use, and at least 256 MiB.
	MapCap int64
	// Logger receives operational events. Default: none.
	Logger *slog.Logger
	// Waiting, if not nil, is called when a call has been blocked for 5 s, and
	// periodically after that. The Logger gets the same reports. It must not block.
	Waiting func(Waiting)
	// WaitForServers makes opening, reading and refreshing a volume wait for unreachable servers
	// until the call's context ends, as writes do. By default a read fails with ErrUnavailable
	// after 10 s.
	WaitForServers bool
	// Trace records every read, write, flush and discard of the cell's volumes. It may
	// be nil.
	Trace *Trace
	// Meter counts and times the same operations, by volume and class. It may be nil.
	Meter *Meter
	// SharedBuffers says that other processes can write to the buffers of reads. A block that
	// fails its checksum there is read again, privately, before its shard is reported as corrupt.
	SharedBuffers bool
	// Credentials are for a cell that uses TLS. Default: LoadCredentials(CredentialsDir).
	Credentials    *Credentials
	CredentialsDir string
	// TrustedFabric leaves the payload of data connections unencrypted, if the chunk server
	// agrees. They are still authenticated.
	TrustedFabric bool
	// RDMA is "auto", "require" or "off". It needs the build tag strake_rdma. RDMADevice, NAME[:PORT[:GID]], overrides the
	// device on TCP's route. RDMAMemory bounds the bytes that the process's connections lock.
	// Defaults: STRAKE_RDMA, STRAKE_RDMA_DEVICE and STRAKE_RDMA_MEMORY, or else auto, none and 2 GiB.
	// STRAKE_RDMA_PKEY overrides the InfiniBand partition.
	RDMA, RDMADevice string
	RDMAMemory       int64
	// RDMAFallback is called once for each reason why connections cannot use RDMA, if there is
	// no Logger. It must not block.
	RDMAFallback func(error)
	// Network carries the connections. Default: TCP.
	Network Network
	// Internal is for strake's own programs. Leave it zero. It is unstable: any release may change it.
	Internal InternalConfig

	yield    *cpuyield.Yielder // shared with the transport; nil means a new one
	rdma     *rdma.Host        // also shared with the transport; nil means a new one
	loaded   bool              // the Config came from LoadConfig
	rdmaPKey string            // set by LoadConfig; empty means STRAKE_RDMA_PKEY
	loginErr error             // why LoadConfig got no certificate from the agent
}

// Waiting describes a call that has been blocked for at least 5 s. Its fields are:
//
//	Op     string        // the blocked operation: `create volume v`, `write v`
//	For    time.Duration // how long it has waited
//	Reason string        // what it is waiting for, and why
type Waiting = blockedCall

// Network can replace TCP. It is an interface with these methods, of which the client calls only Dial:
//
//	Dial(ctx context.Context, address string) (net.Conn, error)
//	Listen(ctx context.Context, address string) (net.Listener, error)
type Network = dialer

// writeBudget returns the budget from which writers borrow, or nil if the application has set their cap.
func (c Config) writeBudget() *membudget.Budget {
	if c.MemoryCap != 0 {
		return nil
	}
	return membudget.Process()
}

// defaultMapCap leaves room for the other ranks of a job, which share the machine.
var defaultMapCap = sync.OnceValue(func() int64 {
	root := os.DirFS("/")
	return max(256<<20, min(membudget.MachineMemory(root), membudget.GroupLimit(root))/32)
})

func (c Config) withDefaults() Config {
	if c.Owner == "" {
		host, _ := os.Hostname()
		c.Owner = fmt.Sprintf("%s on %s, pid %d", filepath.Base(os.Args[0]), host, os.Getpid())
	}
	if c.MapCap == 0 {
		c.MapCap = defaultMapCap()
	}
	if c.Internal.MapHeaders == 0 {
		c.Internal.MapHeaders = extent.DueHeaders
	}
	if c.Internal.CloseHeaders == 0 {
		c.Internal.CloseHeaders = 512
	}
	if c.Internal.CleanEvery == 0 {
		c.Internal.CleanEvery = gc.DefaultInterval
	}
	if c.Logger == nil {
		c.Logger = slog.New(slog.DiscardHandler)
	}
	return c
}

// Cell is a connection to a cell. It is safe for concurrent use. Call Close when done.
//
// Besides the methods listed here, a Cell has all those of [admin.Client], which manage classes,
// tenants, servers and maintenance. `go doc strake/client/admin.Client` lists them.
type Cell struct {
	*admin.Client // the methods for operators, such as Drain and Scrub

	cfg       Config
	session   *session.Session
	transport *transport.TCP
	peers     *peers.Peers
	volumes   *volume.Set

	rdmaWorks *atomic.Bool // see checkRDMA
}

// Dial connects to a cell and opens a session there. It fails within 5 s when no
// metadata server answers; the error names the address tried and the reason.
func Dial(ctx context.Context, cfg Config) (*Cell, error) {
	cfg, err := cfg.withRDMA()
	if err == nil {
		cfg, err = cfg.withDefaults().withCredentials()
	}
	if err != nil {
		return nil, cfg.adviseVariables(err)
	}
	if cfg.yield == nil {
		cfg.yield = cpuyield.New()
	}
	c := &Cell{cfg: cfg.withJob(), rdmaWorks: new(atomic.Bool)}
	host, _ := os.Hostname() // Without a host name, the leader shows the client's address.
	c.session, err = session.Dial(ctx, cfg.Addresses, cfg.policy(), cfg.Internal.Cell,
		session.Config{Owner: cfg.Owner, Host: host, Tenant: cfg.Tenant, Janitor: cfg.Internal.Janitor, Log: cfg.Logger, MismatchLog: cfg.Internal.MismatchLog,
			Waiting: cfg.Waiting, WaitForServers: cfg.WaitForServers, AcceptOldLeader: cfg.Internal.AcceptOldLeader})
	if err != nil {
		return nil, cfg.adviseVariables(cfg.explainLogin(err))
	}
	c.keepCredentials(ctx)
	c.transport = transport.NewTCP(cfg.policy(), transport.Settings{Yield: cfg.yield})
	c.peers = peers.New(c.session, c.transport, cfg.yield)
	c.volumes = volume.NewSet(c.peers, volume.Config{Buffers: &buffer.Pool{}, MemoryCap: max(cfg.MemoryCap, 64<<20), WriteBudget: cfg.writeBudget(), MapCap: cfg.MapCap,
		MapHeaders: cfg.Internal.MapHeaders, CloseHeaders: cfg.Internal.CloseHeaders, GC: gc.Policy{Interval: cfg.Internal.CleanEvery},
		Processors: cmp.Or(cfg.Internal.Processors, runtime.GOMAXPROCS(0)), Meter: cfg.Meter, Trace: cfg.Trace, SharedBuffers: cfg.SharedBuffers, RecoverApart: c.recoverApart})
	c.Client = admin.New(c.session, c.volumes.Takeover, c.tags(), c.truncate)
	return c, nil
}

// Tenant returns the tenant that the connection is confined to, or "" if it sees all tenants.
// A name without a tenant belongs to this one, or to "default" if there is none.
func (c *Cell) Tenant() string { return c.session.Tenant }

// Blocked lists the calls that are waiting for servers now, however briefly.
func (c *Cell) Blocked() []Waiting { return c.session.Blocked() }

// config returns the configuration for another session with the same cell, at its current
// addresses.
func (c *Cell) config() Config {
	cfg := c.cfg
	cfg.Internal.Cell, cfg.Addresses = c.session.Cell(), c.session.Conn.Whereabouts()
	return cfg
}

// Close closes the volumes that are still open for writing, allowing each 30 s to flush
// and release its lease, and then ends the session. It returns the first error. A second
// call waits for the first and returns the same result.
func (c *Cell) Close() error { return c.volumes.Close() }

// Abandon drops the connection as a process crash would: it flushes nothing, releases no
// lease, and leaves the session to expire. Unflushed writes may be lost. It waits only
// for pending reports of corrupt shards, for up to a second.
func (c *Cell) Abandon() { c.volumes.Abandon() }
