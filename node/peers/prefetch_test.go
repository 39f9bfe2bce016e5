package peers

import (
	"context"
	"errors"
	"math/rand/v2"
	"slices"
	"testing"
	"time"

	"strake/client"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/internal/vfs/memfs"
	"strake/node/agent/cached"
	"strake/proto/agent/peerpb"
	"strake/proto/pb"
)

const smallLeaf = 300 << 10

func TestACrowdTakesOneCopyFromTheCell(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		agents, cellBytes, _ := c.prefetchTogether(8)
		if cellBytes != c.bytes {
			c.Errorf("the cell sent %d bytes, want one copy of %d", cellBytes, c.bytes)
		}
		var served, received int64
		for _, a := range agents {
			served, received = served+a.Stats().ServedBytes, received+a.Stats().PeerBytes
		}
		if served != 7*c.bytes || received != served {
			c.Errorf("the agents count %d bytes sent and %d received, want %d", served, received, 7*c.bytes)
		}
		if again := agents[3].prefetch(model); again != (Progress{CachedBytes: c.bytes, Done: true}) {
			c.Errorf("a second prefetch reports %+v", again)
		}
	})
}

func TestABadPeerCostsSecondsAndOneCopy(t *testing.T) {
	type request = *peerpb.ReadLeafRequest
	type replies = peerpb.Transfer_ReadLeafServer
	for name, answer := range map[string]behaviour{
		"dead":               nil,
		"paused":             func(_ request, out replies) error { <-out.Context().Done(); return nil },
		"empty":              func(request, replies) error { return pb.ToStatus(errNotOffered()) },
		"lying":              func(r request, out replies) error { return sendLies(r, out, 0) },
		"lying and cut off":  func(r request, out replies) error { return sendLies(r, out, layout.BlockSize) },
		"sending too much":   func(r request, out replies) error { return sendLies(r, out, -layout.BlockSize) },
		"sending odd bytes":  func(r request, out replies) error { return sendLies(r, out, 1) },
		"always waiting":     func(_ request, out replies) error { return keepWaiting(out) },
		"without a verdict":  func(r request, out replies) error { sendLies(r, out, 0); return keepWaiting(out) },
		"always withdrawing": func(r request, out replies) error { sendLies(r, out, 0); return pb.ToStatus(errRetracted()) },
	} {
		t.Run(name, func(t *testing.T) {
			withCrowd(t, smallLeaf, func(c *crowd) {
				c.addFake(answer)
				if _, cellBytes, took := c.prefetchTogether(5); cellBytes != c.bytes || took > 20*time.Second {
					c.Errorf("the cell sent %d bytes in %v, want %d within seconds", cellBytes, took, c.bytes)
				}
			})
		})
	}
}

func TestARunOfDeadPeersSendsOneAgentToTheCell(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		for range 6 {
			c.addFake(nil)
		}
		if _, cellBytes, took := c.prefetchTogether(6); cellBytes != c.bytes || took > 10*time.Second {
			c.Errorf("the cell sent %d bytes in %v, want %d within seconds", cellBytes, took, c.bytes)
		}
	})
}

func TestASlowFirstAgentIsLeft(t *testing.T) {
	withCrowd(t, 2<<20, func(c *crowd) { // The first agent alone would take 10 s.
		c.newAgentWith("acme", MinRate, memfs.New(memfs.Options{})).prefetch(model)
		if _, cellBytes, took := c.prefetchTogether(1); cellBytes == 0 || took > 6*time.Second {
			c.Errorf("the cell sent %d bytes, and the prefetch took %v", cellBytes, took)
		}
	})
}

func TestServingKeepsToTheNodesRate(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		const rate = 4 * MinRate
		seed := c.newAgentWith("acme", rate, memfs.New(memfs.Options{}))
		seed.prefetch(model)
		began := time.Now()
		_, cellBytes, _ := c.prefetchTogether(2)
		if got := float64(seed.Stats().ServedBytes) / time.Since(began).Seconds(); cellBytes != 0 || got > 1.05*rate || got < rate/2 {
			c.Errorf("the agent served %.0f bytes a second, and the cell %d bytes; want %d and none", got, cellBytes, rate)
		}
	})
}

// awaitUnverified returns once a prefetch has stored bytes that it cannot verify yet.
func (a *agent) awaitUnverified(p *Prefetch) {
	for {
		progress, err := p.Wait(a.Context(), 10*time.Millisecond)
		if err != nil || progress.Done {
			a.Fatalf("the prefetch has ended: %+v, %v", progress, err)
		}
		if progress.UnverifiedBytes >= 1<<20 {
			return
		}
	}
}

func TestNoReaderSeesOrWaitsForUnverifiedBytes(t *testing.T) {
	withCrowd(t, 1<<20, func(c *crowd) {
		c.addFake(func(r *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer) error {
			sendLies(r, out, layout.BlockSize)
			return keepWaiting(out)
		})
		a := c.newAgent()
		p := a.begin(model)
		a.awaitUnverified(p)
		crashed := a.disk.CrashClone(rand.New(rand.NewPCG(1, 2)), 100)

		began := time.Now()
		if hits := a.read(model); hits != 0 || time.Since(began) > heartbeatEvery {
			c.Errorf("a read during the prefetch has %d bytes of hits, and took %v", hits, time.Since(began))
		}
		restarted := c.newAgentWith("acme", 0, crashed)
		if used := restarted.store.Stats().UsedBytes; used != 0 || restarted.read(model) != 0 {
			c.Errorf("the cache has %d bytes after a crash", used)
		}
		a.finish(p)
		if hits := a.read(model); hits != c.bytes {
			c.Errorf("%d of %d bytes are cached in the end", hits, c.bytes)
		}
	})
}

func TestARelayPassesOnALeafBeforeItsEnd(t *testing.T) {
	withCrowd(t, 1<<20, func(c *crowd) {
		c.addFake(func(r *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer) error {
			sendLies(r, out, layout.BlockSize)
			return keepWaiting(out)
		})
		relay, child := c.newAgent(), c.newAgent()
		defer relay.begin(model).Close()
		p := child.begin(model)
		child.awaitUnverified(p)
		if s := relay.Stats(); s.ServedBytes == 0 || s.PeerBytes+s.CellBytes != 0 {
			c.Errorf("the relay has %+v, want bytes served and none verified", s)
		}
		if done := child.finish(p); done.CellBytes != 0 || child.read(model) != c.bytes {
			c.Errorf("the child has blamed the relay for the lie: %+v", done)
		}
	})
}

func TestAPrefetchEndsWithItsLastCaller(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		c.addFake(func(_ *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer) error { return keepWaiting(out) })
		a := c.newAgent()
		first, second := a.begin(model), a.begin(model)
		first.Close()
		if _, err := second.Wait(c.Context(), time.Second); err != nil {
			c.Errorf("the other caller has %v", err)
		}
		second.Close()
		if _, err := second.Wait(c.Context(), time.Second); !errors.Is(err, context.Canceled) {
			c.Errorf("the prefetch goes on: %v", err)
		}
		if again := a.prefetch(model); again.CellBytes != c.bytes {
			c.Errorf("the next prefetch reports %+v", again)
		}
	})
}

func TestANewVersionFetchesOnlyWhatHasChanged(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		agents, _, _ := c.prefetchTogether(2)
		change := client.Range{Offset: c.data[0].Offset + 8192, Buf: slices.Repeat([]byte{1}, 8192)}
		copy(c.data[0].Buf[8192:], change.Buf)
		c.tag("acme/model", "v2", change)
		agents[0].prefetch("acme/model@v2")
		if got, want := agents[1].prefetch("acme/model@v2"), (Progress{CachedBytes: c.bytes - 8192, PeerBytes: 8192, Done: true}); got != want {
			c.Errorf("got %+v, want %+v", got, want)
		}
		agents[1].read("acme/model@v2")
	})
}

func TestCorruptBlocksAreNotServed(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		seed := c.newAgent()
		seed.prefetch(model)
		for off := int64(0); off < 256<<10; off += layout.BlockSize {
			c.must(seed.disk.FlipBit("data", off, 0))
		}
		if agents, _, _ := c.prefetchTogether(1); agents[0].Stats().RejectedLeaves != 0 {
			c.Error("the agent has served corrupt blocks")
		}
		if again := seed.prefetch(model); again.PeerBytes+again.CellBytes == 0 {
			c.Errorf("a second prefetch has not replaced the blocks that were found corrupt: %+v", again)
		}
		seed.read(model)
	})
}

func TestAPrefetchOutlastsAnOutageOfTheLeader(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		c.newAgent().prefetch(model)
		a := c.newAgent()
		tag := a.open(model)
		tag.Open = func(context.Context) (*cached.Volume, error) { return tag.Volume, nil }
		c.must(c.cell.Metas[0].Stop())
		p, err := a.Prefetch(c.Context(), tag)
		c.must(err)
		time.Sleep(3 * pb.MaxLeavesWait)
		c.cell.Metas[0].Start()
		if done := a.finish(p); done.WithoutPeers != "" {
			c.Errorf("the prefetch has ended with %+v", done)
		}
	})
}

func TestATagThatCannotGetADigestComesFromTheCell(t *testing.T) {
	withCrowd(t, smallLeaf, func(c *crowd) {
		_, err := c.admin.CreateSnapshots(c.Context(), "acme/model@plain")
		c.must(err)
		a := c.newAgent()
		if done := a.prefetch("acme/model@plain"); done.WithoutPeers == "" || done.CellBytes != c.bytes || a.read(model) != c.bytes {
			c.Errorf("the prefetch has ended with %+v", done)
		}
	})
}

func TestOnlyAPinnedTagStaysOnOffer(t *testing.T) {
	skiptest.Long(t, "a cell runs for 22 minutes of fake time")
	withCrowd(t, smallLeaf, func(c *crowd) {
		a := c.newAgent()
		p := a.begin(model)
		a.finish(p)
		a.pinned.Store(true)
		time.Sleep(linger + 2*checkEvery)
		if p.offer.volume.users.Load() != 0 || isClosed(p.offer.ended) {
			c.Fatal("the offer of a pinned tag is in use or has ended")
		}
		if _, cellBytes, _ := c.prefetchTogether(1); cellBytes != 0 {
			c.Errorf("the cell sent %d bytes of a tag that a peer has pinned", cellBytes)
		}
		a.pinned.Store(false)
		time.Sleep(linger + 2*checkEvery)
		if !isClosed(p.offer.ended) {
			c.Error("the offer outlasts the pin")
		}
	})
}
