package reconnect

import (
	"context"
	"flag"
	"fmt"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/ctl/bench/localcell"
	"strake/e2e/testcell"
	"strake/internal/identity"
	"strake/internal/identity/identitytest"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
)

var (
	binary  = flag.String("strake", "../../bin/strake", "the strake command")
	clients = flag.Int("clients", 200, "how many clients reconnect")
	logs    = flag.Bool("logs", false, "print the end of each metadata server's log")
)

const (
	// handshakesTake is how long a throttled server needs for one handshake with each client.
	handshakesTake = 3500 * time.Millisecond
	// throttledFor covers the election, the handshakes and expiryTakes.
	throttledFor = 25 * time.Second
	// expiryTakes is how long a new leader needs to end the sessions that were not renewed.
	expiryTakes = 10 * time.Second
	// maxHandshakes is the target for each client.
	maxHandshakes = 1.2
	// probesAtOnce is few enough that no handshake times out while their cost is measured.
	probesAtOnce = 50
)

func BenchmarkFailover(b *testing.B) {
	b.Run("leader-dies", func(b *testing.B) { failover(b, (*localcell.Process).Kill) })
	b.Run("leader-hangs", func(b *testing.B) { failover(b, (*localcell.Process).Pause) })
}

func failover(b *testing.B, fault func(*localcell.Process) error) {
	authority := identitytest.New(b, nil)
	admin := authority.Dir(identity.Admin, "admin")
	cell := startCell(b, authority, admin)
	old, err := cell.Leader(b.Context())
	must(b, err)
	share := shareOf(b, old, authority.Policy(identity.Admin, "probe"))
	survivors := slices.DeleteFunc(slices.Clone(cell.Metas), func(p *localcell.Process) bool { return p == old })
	// The leader comes first, so that no client is connected to its successor yet.
	crowd := newCrowd(b, strings.Join([]string{old.Addr, survivors[0].Addr, survivors[1].Addr}, ","), admin)

	throttled, cancel := context.WithTimeout(b.Context(), throttledFor)
	defer cancel()
	var throttles sync.WaitGroup
	for _, p := range survivors {
		throttles.Go(func() { throttle(throttled, p.Pid(), share) })
	}
	must(b, fault(old))
	began := time.Now()
	_, unanswered := crowd.writers[0].cell.Volume(throttled, crowd.writers[0].locked.Name)
	gap := time.Since(began)
	throttles.Wait()
	must(b, old.Kill())

	must(b, cell.WaitStatus(b.Context(), "answering", func(client.CellStatus) bool { return true }))
	leader, err := cell.Leader(b.Context())
	must(b, err)
	locks := crowd.lostLocks(b)
	handshakes, sessions := float64(crowd.connections(leader.Addr))/float64(*clients), crowd.lostSessions.Load()
	b.ReportMetric(0, "ns/op")
	b.ReportMetric(share, "cores")
	b.ReportMetric(gap.Seconds(), "s-to-first-answer")
	b.ReportMetric(handshakes, "handshakes/client")
	b.ReportMetric(float64(sessions), "lost-sessions")
	b.ReportMetric(float64(locks), "lost-locks")
	if *logs {
		for _, p := range survivors {
			fmt.Printf("--- %s\n%s\n", p.Name, p.Tail(60))
		}
	}
	if unanswered != nil || gap > throttledFor-expiryTakes { // Without a leader, no session can expire.
		b.Errorf("the cell had no leader that answered for %v (%v)", gap.Round(time.Second), unanswered)
	}
	if handshakes > maxHandshakes || sessions > 0 || locks > 0 {
		b.Errorf("at %.3f cores, each client began %.2f handshakes with the leader, and %d sessions and %d locks were lost; want at most %v, and none",
			share, handshakes, sessions, locks, maxHandshakes)
	}
}

func startCell(b *testing.B, authority *identitytest.CA, admin string) *localcell.Cluster {
	return testcell.New(b, localcell.Options{Binary: *binary, Meta: 3, Chunkds: 3, Credentials: admin,
		MetaArgs: []string{"--shard-length", "4MiB"},
		Program: func(server string) (string, []string) {
			role := identity.Chunk
			if strings.HasPrefix(server, "meta") {
				role = identity.Meta
			}
			return *binary, []string{"GOMAXPROCS=1", "STRAKE_CREDENTIALS=" + authority.Dir(role, server)}
		}})
}

// shareOf returns the share of a core at which the clients' handshakes last handshakesTake. It includes what the
// leader uses without any clients, because that part does not grow with the scale.
func shareOf(b *testing.B, leader *localcell.Process, policy network.Policy) float64 {
	measure := func(work func()) (cpu, elapsed float64) {
		began, before := time.Now(), cpuTime(leader.Pid())
		work()
		return (cpuTime(leader.Pid()) - before).Seconds(), time.Since(began).Seconds()
	}
	cpu, elapsed := measure(func() { time.Sleep(handshakesTake) })
	idle := cpu / elapsed
	// Handshakes cost less when they come together, as in a failover. A probe stays connected until the measurement ends.
	var probes errgroup.Group
	probes.SetLimit(probesAtOnce)
	var connected []*rpc.Meta
	cpu, elapsed = measure(func() {
		for range *clients {
			meta, err := rpc.NewMeta(leader.Addr, policy)
			must(b, err)
			connected = append(connected, meta)
			probes.Go(func() error {
				_, err := pb.NewMetaClient(meta.Leader()).Peek(b.Context(), &pb.PeekRequest{})
				return err
			})
		}
		must(b, probes.Wait())
	})
	for _, meta := range connected {
		meta.Close()
	}
	return idle + (cpu-idle*elapsed)/handshakesTake.Seconds()
}

// crowd is a set of clients that each hold a write lock. It is also their network and their log, in order to count.
type crowd struct {
	network.Network // nil, because clients only dial
	slog.Handler

	writers      []writer
	lostSessions atomic.Int64

	mu     sync.Mutex
	dialed map[string]int // guarded by mu: the TCP connections to each address
}

type writer struct {
	cell   *client.Cell
	locked client.VolumeInfo // the volume, just after it was opened
}

func newCrowd(b *testing.B, addresses, credentials string) *crowd {
	c := &crowd{Handler: slog.DiscardHandler, dialed: map[string]int{}}
	for i := range *clients {
		name := fmt.Sprint("client-", i)
		cell, err := client.Dial(b.Context(), client.Config{Addresses: addresses, CredentialsDir: credentials, Owner: name, Network: c, Logger: slog.New(c)})
		must(b, err)
		b.Cleanup(func() { cell.Close() })
		_, err = cell.CreateVolume(b.Context(), name, client.VolumeOptions{Size: 1 << 20})
		must(b, err)
		_, err = cell.Open(b.Context(), name, client.OpenOptions{Write: true})
		must(b, err)
		info, err := cell.Volume(b.Context(), name)
		must(b, err)
		c.writers = append(c.writers, writer{cell, info})
	}
	return c
}

func (c *crowd) Dial(ctx context.Context, address string) (net.Conn, error) {
	conn, err := network.Policy{}.DialControl(ctx, address)
	if err == nil {
		c.mu.Lock()
		defer c.mu.Unlock()
		c.dialed[address]++
	}
	return conn, err
}

func (c *crowd) connections(address string) int {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.dialed[address]
}

func (c *crowd) Enabled(context.Context, slog.Level) bool { return true }
func (c *crowd) WithAttrs([]slog.Attr) slog.Handler       { return c }

func (c *crowd) Handle(_ context.Context, r slog.Record) error {
	if r.Message == "session lost" {
		c.lostSessions.Add(1)
	}
	return nil
}

// lostLocks asks the leader, through each client, whether the client still holds its lock.
func (c *crowd) lostLocks(b *testing.B) (lost int) {
	for _, w := range c.writers {
		now, err := w.cell.Volume(b.Context(), w.locked.Name)
		must(b, err)
		if now.Holder != w.locked.Holder || now.Epoch != w.locked.Epoch {
			lost++
		}
	}
	return lost
}

func must(b *testing.B, err error) {
	b.Helper()
	if err != nil {
		b.Fatal(err)
	}
}
