package peers

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/client"
	"strake/client/peering"
	"strake/e2e/inprocess"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/internal/network/memnet"
	"strake/internal/vfs/memfs"
	"strake/node/agent/cache"
	"strake/node/agent/cached"
	"strake/proto/agent/peerpb"
	"strake/proto/pb"
)

const (
	model      = "acme/model@v1"
	cacheBytes = 32 << 20
)

// crowd is a cell with TLS, the tag model, and its agents. They run in fake time.
type crowd struct {
	*testing.T
	cell   *inprocess.Cell
	admin  *client.Cell
	data   []client.Range
	bytes  int64
	agents int
}

// withCrowd runs a test with a tag that has about leafBytes in each of six leaves.
func withCrowd(t *testing.T, leafBytes int, test func(*crowd)) {
	synctest.Test(t, func(t *testing.T) {
		net := memnet.New()
		net.Latency = 100 * time.Microsecond
		c := &crowd{T: t, cell: inprocess.Start(t, inprocess.Options{Network: net, TLS: true, Chunkds: 3, Client: client.Config{WaitForServers: true}})}
		c.admin = c.cell.Dial()
		rng := rand.NewChaCha8([32]byte{})
		// One range crosses the boundary of two leaves, and the last leaf holds only zeros.
		for i, off := range []int64{8192, 2*peering.LeafBytes - 8192, 3 * peering.LeafBytes, 5 * peering.LeafBytes, 6 * peering.LeafBytes} {
			r := client.Range{Offset: off, Buf: make([]byte, leafBytes)}
			if i < 4 {
				rng.Read(r.Buf)
			}
			c.data, c.bytes = append(c.data, r), c.bytes+int64(leafBytes)
		}
		c.tag("acme/model", "v1", c.data...)
		test(c)
	})
}

func (c *crowd) must(err error) {
	c.Helper()
	if err != nil {
		c.Fatal(err)
	}
}

func (c *crowd) tag(volume, tag string, data ...client.Range) {
	if _, err := c.admin.CreateVolume(pb.MayAddTenant(c.Context()), volume, client.VolumeOptions{Size: 8 * peering.LeafBytes}); !errors.Is(err, client.ErrExists) {
		c.must(err)
	}
	v, err := c.admin.Open(c.Context(), volume, client.OpenOptions{Write: true})
	c.must(err)
	for _, r := range data {
		_, err = v.WriteAt(r.Buf, r.Offset)
		c.must(err)
	}
	c.must(v.Close())
	_, err = c.admin.CreateTags(c.Context(), volume+"@"+tag)
	c.must(err)
}

// agent is what package agent wraps around a Node.
type agent struct {
	*crowd
	*Node
	client *client.Cell
	disk   *memfs.FS
	store  *cache.Cache
	pinned atomic.Bool
}

func (c *crowd) credentials(tenant string) network.Policy {
	c.agents++
	return c.cell.PolicyOf(identity.Node, fmt.Sprint("gpu", c.agents), tenant)
}

func (c *crowd) newAgent() *agent { return c.newAgentWith("acme", 0, memfs.New(memfs.Options{})) }

func (c *crowd) newAgentWith(tenant string, rate int64, disk *memfs.FS) *agent {
	policy := c.credentials(tenant)
	log := slog.New(slog.NewTextHandler(c.Output(), nil)).With("agent", c.agents)
	a := &agent{crowd: c, client: c.cell.DialAs(policy), disk: disk}
	var err error
	a.store, err = cache.Open(disk, cacheBytes, log)
	c.must(err)
	a.Node, err = Start(c.Context(), Config{Listen: "127.0.0.1:0", Rate: rate, Credentials: policy.Credentials, Network: policy.Network, Log: log})
	c.must(err)
	c.Cleanup(func() { c.must(errors.Join(a.Close(), a.store.Close())) })
	return a
}

func (a *agent) open(name string) Tag {
	open := func(ctx context.Context) (*cached.Volume, error) {
		v, err := a.client.Open(ctx, name, client.OpenOptions{})
		return cached.Snapshot(v, "", a.store, 1, 1), err
	}
	v, err := open(a.Context())
	a.must(err)
	a.must(v.Reserve(a.Context(), func([]cache.Key) error { return nil }))
	return Tag{Cell: a.client, Volume: v, Open: open, Pinned: a.pinned.Load}
}

// begin starts a prefetch, and returns once the agent is a member.
func (a *agent) begin(name string) *Prefetch {
	tag := a.open(name)
	defer tag.Volume.Close()
	p, err := a.Prefetch(a.Context(), tag)
	a.must(err)
	select {
	case <-p.offer.joined:
	case <-p.offer.ended:
	}
	return p
}

func (a *agent) finish(p *Prefetch) Progress {
	a.Helper()
	defer p.Close()
	progress, err := p.Wait(a.Context(), time.Hour)
	if err != nil || !progress.Done {
		a.Fatalf("the prefetch has ended with %+v, %v", progress, err)
	}
	return progress
}

func (a *agent) prefetch(name string) Progress { return a.finish(a.begin(name)) }

// read checks the tag's data, and returns how many bytes were hits.
func (a *agent) read(name string) (hits int64) {
	a.Helper()
	v, before := a.open(name).Volume, a.store.Stats().HitBytes
	defer v.Close()
	for _, want := range a.data {
		got := client.Range{Offset: want.Offset, Buf: make([]byte, len(want.Buf))}
		a.must(v.ReadBatchIn(a.Context(), "", []client.Range{got}))
		if !bytes.Equal(got.Buf, want.Buf) {
			a.Fatalf("the data at %d is wrong", want.Offset)
		}
	}
	return a.store.Stats().HitBytes - before
}

// prefetchTogether has new agents prefetch the model, and checks their caches.
func (c *crowd) prefetchTogether(n int) (agents []*agent, cellBytes int64, took time.Duration) {
	c.Helper()
	for range n {
		agents = append(agents, c.newAgent())
	}
	var running []*Prefetch
	for _, a := range agents {
		running = append(running, a.begin(model))
	}
	began := time.Now()
	for i, a := range agents {
		p := a.finish(running[i])
		if p.PeerBytes+p.CellBytes != c.bytes || p.UnverifiedBytes != 0 {
			c.Errorf("agent %d reports %+v for %d bytes", i, p, c.bytes)
		}
		cellBytes += p.CellBytes
	}
	took = time.Since(began)
	for i, a := range agents {
		if hits := a.read(model); hits != c.bytes {
			c.Errorf("agent %d has %d of %d bytes", i, hits, c.bytes)
		}
	}
	return agents, cellBytes, took
}

// fakePeer is a member that answers as a test tells it to.
type fakePeer struct {
	peerpb.UnimplementedTransferServer
	answer behaviour
}

type behaviour func(*peerpb.ReadLeafRequest, peerpb.Transfer_ReadLeafServer) error

func (f fakePeer) ReadLeaf(r *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer) error {
	return f.answer(r, out)
}

// addFake adds a member that claims to have the model. If answer is nil, nothing listens at its address.
func (c *crowd) addFake(answer behaviour) {
	policy := c.credentials("acme")
	l, err := policy.ListenFor(c.Context(), "127.0.0.1:0", network.Port{})
	c.must(err)
	if answer == nil {
		l.Close()
	} else {
		server := grpc.NewServer(append(policy.ServerOptions(), grpc.WaitForHandlers(true))...)
		peerpb.RegisterTransferServer(server, fakePeer{answer: answer})
		go server.Serve(l)
		c.Cleanup(server.Stop)
	}
	c.join(policy, model, l.Addr().String())
}

func (c *crowd) join(policy network.Policy, name, address string) *peering.Membership {
	cell := c.cell.DialAs(policy)
	v, err := cell.OpenSnapshot(c.Context(), name)
	c.must(err)
	defer v.Close()
	m, err := peering.Join(c.Context(), cell, v, address, true)
	c.must(err)
	c.Cleanup(m.Close)
	return m
}

// sendLies sends as many bytes as were asked for, less some.
func sendLies(r *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer, less int64) error {
	n := -less
	for _, one := range r.Ranges {
		n += one.Length
	}
	return out.Send(&peerpb.ReadLeafReply{Data: bytes.Repeat([]byte{7}, int(n))})
}

// keepWaiting claims to wait for a source, until the caller leaves.
func keepWaiting(out peerpb.Transfer_ReadLeafServer) error {
	for {
		if err := out.Send(&peerpb.ReadLeafReply{Waiting: true}); err != nil {
			return err
		}
		time.Sleep(heartbeatEvery)
	}
}
