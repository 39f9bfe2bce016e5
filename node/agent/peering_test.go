package agent

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"sync"
	"testing"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/identity"
	wire "strake/proto/agent"
	"strake/proto/pb"
)

// startPeers starts a cell with TLS, and agents of the tenant acme that listen for peers.
func startPeers(t *testing.T, count int) (nodes []*node) {
	cell := inprocess.Start(t, inprocess.Options{Chunkds: 3, DiskBytes: 256 << 20, TLS: true})
	admin := cell.Dial()
	_, err := admin.CreateVolume(pb.MayAddTenant(t.Context()), "acme/model", client.VolumeOptions{Size: 260 << 20})
	for i := range count {
		n := &node{TB: t, cell: cell, admin: admin}
		n.must(err)
		dir, err := os.MkdirTemp("", "agent") // t.TempDir can be too long for a socket
		n.must(err)
		t.Cleanup(func() { os.RemoveAll(dir) })
		own := &client.Credentials{Files: cell.PolicyOf(identity.Node, fmt.Sprint("gpu", i), "acme").Credentials}
		n.cfg = Config{Client: client.Config{Addresses: cell.Address, Credentials: own}, Socket: filepath.Join(dir, "sock"),
			CacheDir: dir, CacheBytes: 16 << 20, PeerListen: "127.0.0.1:0"}
		n.restart()
		t.Cleanup(func() { n.must(n.server.Close()) })
		nodes = append(nodes, n)
	}
	return nodes
}

// prefetch does what `strake prefetch` does, and returns the sums of the steps.
func (a *application) prefetch(h wire.Handle, pin bool) (sum wire.Prefetched, err error) {
	for err == nil && sum.Next < h.Size {
		var step wire.Prefetched
		err = a.call("cache.prefetch", wire.Prefetch{Handle: h.Handle, Offset: sum.Next, Length: 1 << 20, Shuffled: true, Pin: pin}, &step)
		sum.Next, sum.CachedBytes, sum.WithoutPeers = step.Next, sum.CachedBytes+step.CachedBytes, step.WithoutPeers
		sum.FetchedBytes, sum.PeerBytes = sum.FetchedBytes+step.FetchedBytes, sum.PeerBytes+step.PeerBytes
	}
	return sum, err
}

func TestAgentsPrefetchANewTagFromEachOther(t *testing.T) {
	t.Parallel()
	const at, size = 255 << 20, 3 << 20 // in two leaves
	nodes, data := startPeers(t, 4), randomBytes(size)
	nodes[0].tag("acme/model", "v1", at, data)
	results, failures := make([]wire.Prefetched, len(nodes)), make([]error, len(nodes))
	var all sync.WaitGroup
	for i, n := range nodes {
		a := n.connect("")
		h := a.open(wire.Open{Name: "model@v1"})
		all.Go(func() { results[i], failures[i] = a.prefetch(h, false) })
	}
	all.Wait()
	nodes[0].must(errors.Join(failures...))
	var fromPeers, served int64
	for i, n := range nodes {
		a := n.connect("")
		a.expect(a.open(wire.Open{Name: "model@v1"}), at, data)
		s, r := a.cacheStatus(), results[i]
		if r.FetchedBytes != size || s.MissBytes != 0 || s.PeerBytes != r.PeerBytes || s.CellBytes != size-r.PeerBytes {
			t.Errorf("agent %d has prefetched %+v, and shows %+v", i, r, s)
		}
		fromPeers, served = fromPeers+s.PeerBytes, served+s.ServedBytes
	}
	if fromPeers == 0 || served < fromPeers { // On a loaded machine, some may take a peer for slow.
		t.Errorf("%d bytes came from peers, and %d were served", fromPeers, served)
	}
}

func TestARestartedAgentServesItsPins(t *testing.T) {
	t.Parallel()
	nodes, data := startPeers(t, 2), randomBytes(1<<20)
	nodes[0].tag("acme/model", "v1", 0, data)
	seed := nodes[0].connect("")
	_, err := seed.prefetch(seed.open(wire.Open{Name: "model@v1"}), true)
	seed.must(err)
	seed.restart()
	seed.cell.Eventually("a new agent takes the tag from the restarted one", func() error {
		n := nodes[1]
		n.must(errors.Join(n.server.Close(), os.RemoveAll(filepath.Join(n.cfg.CacheDir, "strake-cache"))))
		n.restart()
		a := n.connect("")
		done, err := a.prefetch(a.open(wire.Open{Name: "model@v1"}), false)
		if err == nil && done.PeerBytes != int64(len(data)) {
			err = fmt.Errorf("it has prefetched %+v", done)
		}
		return err
	})
}

func TestASnapshotThatIsNoTagComesFromTheCell(t *testing.T) {
	t.Parallel()
	a, data := startPeers(t, 1)[0].connect(""), randomBytes(1<<20)
	a.tag("acme/model", "v1", 0, data)
	_, err := a.admin.CreateSnapshots(t.Context(), "acme/model@plain")
	a.must(err)
	done, err := a.prefetch(a.open(wire.Open{Name: "model@plain"}), false)
	if s := a.cacheStatus(); err != nil || done.FetchedBytes != 1<<20 || s.CellBytes != 1<<20 || done.WithoutPeers == "" {
		t.Errorf("the agent has prefetched %+v, %v, and shows %+v", done, err, s)
	}
}

func TestAnAgentWithoutCredentialsDoesNotListenForPeers(t *testing.T) {
	t.Parallel()
	n := startNode(t, 4<<20)
	n.must(n.server.Close())
	cfg := n.cfg
	cfg.PeerListen = "127.0.0.1:0"
	_, err := Start(t.Context(), cfg)
	n.refused("a start without TLS", err, errs.InvalidArgument)
	n.restart() // the failed start has released the cache
}
