package inprocess

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"time"

	"github.com/prometheus/client_golang/prometheus"
	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"strake/chunkd"
	"strake/client"
	"strake/client/janitor"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/porttest"
	"strake/internal/vfs"
	"strake/internal/vfs/memfs"
	"strake/meta/replica"
	"strake/meta/server"
)

const (
	// waitTimeout is the timeout of every wait.
	waitTimeout = slow * 60 * time.Second
	// A wait polls its condition after firstPoll, then less and less often up to lastPoll.
	firstPoll = 5 * time.Millisecond
	lastPoll  = 200 * time.Millisecond
)

// T is what Start needs of a *testing.T.
type T interface {
	Helper()
	Cleanup(func())
	Failed() bool
	Errorf(format string, args ...any)
	Fatalf(format string, args ...any)
	Logf(format string, args ...any)
}

// Options describe a cell; zero fields mean the defaults.
type Options struct {
	// Network is the in-memory network that the cell runs on, which testing/synctest
	// requires. Default: TCP on loopback.
	Network *memnet.Network
	// ChunkdHost connects a chunk server to Network, and Host everything else. They let a measurement
	// model links, and need Direct. By default all use Network itself.
	ChunkdHost func(server int) network.Network
	Host       network.Network
	// MetaHost connects a metadata server in place of Host.
	MetaHost func(server int) network.Network
	// JobsOnHosts runs each chunk server's jobs and name servers on its ChunkdHost, in place of Host.
	JobsOnHosts bool
	// TLS gives every server a certificate. Dial then connects as an administrator.
	TLS bool
	// TrustedFabric is Policy.TrustedFabric for all servers and clients.
	TrustedFabric bool

	Chunkds     int   // 6
	Metas       int   // 1
	ShardLength int64 // in bytes; 4 MiB
	DiskBytes   int64 // the disk size of each chunk server; 1 TiB
	// Racks is the number of racks, over which the chunk servers are spread in turn. Default: 1.
	Racks int
	// ServersPerHost is how many chunk servers share a host, if there is one rack. Default: 1.
	ServersPerHost int
	// Seed determines what survives a power cut.
	Seed uint64
	// Client is the configuration that Dial uses. The cell fills in Addresses.
	Client client.Config
	// Direct omits the gates (the proxies in front of the chunk servers), for measurements. Servers then
	// cannot be paused.
	Direct bool
	// Disk returns a chunk server's disk in place of memory, for measurements.
	Disk func(server int) (vfs.FS, error)
	// Disks is like Disk, but returns several disks.
	Disks func(server int) []vfs.FS
	// MetaDisk is like Disk, but for a metadata server.
	MetaDisk func(server int) (vfs.FS, error)
	// Recoverer extends what chunk servers do for the leader, as package client/archive/jobs does.
	Recoverer func(*janitor.Janitor) Jobs
	// NoObjective forms a cell without the default latency objective. Only tests set it.
	NoObjective bool
	// BeforeChunkds is called once the metadata servers have started.
	BeforeChunkds func(*Cell)
	// Timing replaces the metadata service's default timeouts, which are short.
	Timing server.Timing
	// SweepEvery is how often chunk servers look for orphaned and missing shards. Zero means the default.
	SweepEvery time.Duration
	// ReadCache is the size of each chunk server's read cache. If it is zero, disks in memory have none.
	ReadCache int64
	// Connections limits the data connections of each chunk server. Zero means the default.
	Connections int
}

// Jobs is what a chunk server does as a client of its cell. A *janitor.Janitor implements it.
type Jobs interface {
	chunkd.Recoverer
	ServeNames(grpc.ServiceRegistrar) (metrics prometheus.Collector, stop func())
}

func (o Options) withDefaults() Options {
	if o.Recoverer == nil {
		o.Recoverer = func(j *janitor.Janitor) Jobs { return j }
	}
	if o.Chunkds == 0 {
		o.Chunkds = 6
	}
	if o.Metas == 0 {
		o.Metas = 1
	}
	if o.ShardLength == 0 {
		o.ShardLength = 4 << 20
	}
	if o.Timing == (server.Timing{}) {
		o.Timing = quick()
	}
	return o
}

// quick returns short timeouts, so that tests do not have to wait.
func quick() server.Timing {
	return server.Timing{SessionTTL: slow * 4 * time.Second, ServerSilence: slow * 3 * time.Second, ChunkCall: slow * 2 * time.Second,
		Control: 50 * time.Millisecond, RecoverAfter: 200 * time.Millisecond, PurgeAfter: time.Hour, LimpingHold: time.Second}
}

var quickRaft = replica.Timing{Heartbeat: slow * 500 * time.Millisecond, Commit: 5 * time.Millisecond, RPC: slow * 2 * time.Second, LogFile: 1 << 20}

// Cell is a running cell.
type Cell struct {
	Metas   []*Meta
	Chunkds []*Chunkd
	Address string         // the metadata servers' addresses, as client.Config takes them
	Policy  network.Policy // dials and listens on the cell's network; with TLS, as an administrator
	CA      *ca.Authority  // nil without TLS

	t       T
	o       Options
	log     *journal
	janitor *janitor.Janitor
}

// Start starts a cell and waits until it is healthy. It is closed when the test
// ends, and must then close without an error.
func Start(t T, o Options) *Cell {
	t.Helper()
	c := &Cell{t: t, o: o.withDefaults(), log: &journal{}}
	if o.Network != nil {
		c.Policy.Network = cmp.Or[network.Network](o.Host, o.Network)
	}
	err := c.start()
	t.Cleanup(func() {
		if err := c.close(); err != nil {
			t.Errorf("close the cell: %v", err)
		}
		if t.Failed() {
			t.Logf("what the servers said last:\n%s", c.log)
		}
	})
	if err != nil {
		t.Fatalf("start a cell: %v", err)
	}
	return c
}

func (c *Cell) start() (err error) {
	if c.o.TLS {
		if c.CA, err = ca.New("test"); err != nil {
			return err
		}
		c.Policy.TrustedFabric = c.o.TrustedFabric
		c.Policy = c.PolicyOf(identity.Admin, "admin")
	}
	if err := c.startMetas(); err != nil {
		return err
	}
	c.janitor = janitor.New(c.configAs(c.PolicyOf(identity.Chunk, "janitor"), client.Config{Owner: "janitor", Logger: c.logger("janitor")}))
	if c.o.BeforeChunkds != nil {
		c.o.BeforeChunkds(c)
	}
	var group errgroup.Group
	for i := range c.o.Chunkds {
		s, err := newChunkd(c, i)
		if err != nil {
			return err
		}
		c.Chunkds = append(c.Chunkds, s)
		group.Go(s.start)
	}
	return group.Wait()
}

// startMetas starts the metadata servers, which must know each other's addresses in advance.
func (c *Cell) startMetas() (err error) {
	addresses := make([]string, c.o.Metas)
	for i := range addresses {
		if addresses[i], err = c.reserve(); err != nil {
			return err
		}
	}
	for i, a := range addresses {
		m := &Meta{Policy: c.PolicyOf(identity.Meta, fmt.Sprint("meta-", i)), cell: c, address: a, peers: addresses, disk: memfs.New(memfs.Options{})}
		if c.o.MetaHost != nil {
			m.Policy.Network = c.o.MetaHost(i)
		}
		if c.o.MetaDisk != nil {
			if m.disk, err = c.o.MetaDisk(i); err != nil {
				return err
			}
		}
		c.Metas = append(c.Metas, m)
		if err := m.start(); err != nil {
			return err
		}
	}
	c.Address = strings.Join(addresses, ",")
	return nil
}

// close stops everything, the metadata servers last.
func (c *Cell) close() error {
	var group errgroup.Group
	for _, s := range c.Chunkds {
		group.Go(s.stop)
	}
	err := group.Wait()
	for _, m := range c.Metas {
		group.Go(m.Stop)
	}
	return errors.Join(err, group.Wait())
}

// reserve returns an address that stays free while its server is down.
func (c *Cell) reserve() (string, error) {
	if c.o.Network != nil {
		return c.o.Network.Reserve(), nil
	}
	return porttest.Reserve(c.t)
}

// Config adds the cell's addresses, network and credentials to a client's configuration.
func (c *Cell) Config(cfg client.Config) client.Config { return c.configAs(c.Policy, cfg) }

// Dial connects to the cell. The connection is closed when the test ends, if it
// was not before.
func (c *Cell) Dial() *client.Cell {
	c.t.Helper()
	return c.DialAs(c.Policy)
}

// DialAs is Dial with a policy from PolicyOf.
func (c *Cell) DialAs(policy network.Policy) *client.Cell {
	c.t.Helper()
	ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
	defer cancel()
	cfg := c.configAs(policy, c.o.Client)
	if cfg.Logger == nil {
		cfg.Logger = c.logger("client")
	}
	var cell *client.Cell
	c.Eventually("a client connects", func() (err error) {
		cell, err = client.Dial(ctx, cfg)
		return err
	})
	c.t.Cleanup(func() { cell.Close() })
	return cell
}

// Eventually polls check until it returns nil. On a timeout, it fails the test with the last error.
func (c *Cell) Eventually(what string, check func() error) {
	c.t.Helper()
	c.Within(waitTimeout, what, check)
}

// Within is like Eventually, with the given timeout.
func (c *Cell) Within(bound time.Duration, what string, check func() error) {
	c.t.Helper()
	for begun := time.Now(); ; time.Sleep(min(max(firstPoll, time.Since(begun)/4), lastPoll)) {
		err := check()
		if err == nil {
			return
		}
		if time.Since(begun) > bound {
			c.t.Fatalf("not within %v: %s: %v", bound, what, err)
		}
	}
}

// WaitUp waits until the metadata service counts n chunk servers as up.
func (c *Cell) WaitUp(cell *client.Cell, n int) {
	c.t.Helper()
	c.Eventually(fmt.Sprintf("%d chunk servers are up", n), func() error {
		ctx, cancel := context.WithTimeout(context.Background(), waitTimeout)
		defer cancel()
		s, err := cell.Status(ctx)
		if err == nil && int(s.ServersUp) != n {
			err = fmt.Errorf("%d are", s.ServersUp)
		}
		return err
	})
}

func (c *Cell) logger(who string) *slog.Logger {
	return slog.New(slog.NewTextHandler(c.log, nil)).With("who", who)
}
