package write_test

import (
	"cmp"
	"errors"
	"testing"
	"time"

	"strake/client/internal/writer/write"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// grants gives what a core asks for, one segment an allocation; client's requests are
// refused while full.
type grants struct {
	c    *write.Core
	next layout.SegmentID
	full bool
	long layout.ShardOffset // of shards; 0 means 4 MiB
	cut  []*write.Stripe
	done map[write.WriteID]error
}

func (g *grants) take(now time.Duration) {
	for more := true; more; {
		more = false
		for _, a := range g.c.Take(nil) {
			switch a.Kind {
			case write.Allocate:
				more = true
				if g.full && !a.Allocation.Cold {
					g.c.Granted(now, a.Allocation.Request, nil, errs.New(errs.NoSpace, "", "full"))
					continue
				}
				g.next++
				s := write.Segment{ID: g.next, Geometry: layout.Geometry{K: 2, M: 1}, Length: cmp.Or(g.long, 4<<20)}
				for i := range 3 {
					s.Shards = append(s.Shards, write.Shard{Server: layout.ServerID(i + 1), Device: layout.DeviceID(i + 1), Generation: 1})
				}
				g.c.Granted(now, a.Allocation.Request, []write.Segment{s}, nil)
			case write.Cut:
				g.cut = append(g.cut, a.Stripe)
			case write.WriteDone:
				g.done[a.Write] = a.Err
			}
		}
	}
}

func blocks(start, n uint32) []stripe.Range {
	return []stripe.Range{{Start: layout.BlockNumber(start), Count: n, Kind: stripe.Write}}
}

// TestRelocationsGoToASegmentOfTheirOwnFromTheReserve: in a full cell, where writes are
// refused, and apart from what clients write.
func TestRelocationsGoToASegmentOfTheirOwnFromTheReserve(t *testing.T) {
	g := &grants{c: write.New(write.Config{Epoch: 1, Geometry: layout.Geometry{K: 2, M: 1}}), done: map[write.WriteID]error{}}
	check := func(err error) {
		t.Helper()
		if g.take(0); err != nil {
			t.Fatal(err)
		}
	}
	check(g.c.Submit(0, write.Write{ID: 1, Ranges: blocks(0, 1)}))
	if _, _, ready, err := g.c.RelocationRoom(0); ready || err != nil {
		t.Fatalf("ready %v %v before there is a segment", ready, err)
	}
	g.take(0)
	wide, _, ready, err := g.c.RelocationRoom(0)
	if !ready || err != nil || wide.K != 2 {
		t.Fatalf("%v %v %v", wide, ready, err)
	}
	g.c.Relocate(0, 2, blocks(100, 8))
	check(g.c.Submit(0, write.Write{ID: 3, Ranges: blocks(1, 1)}))
	g.c.Tick(time.Second)
	g.take(time.Second)
	if len(g.cut) != 3 || g.cut[0].Segment.ID != g.cut[2].Segment.ID || g.cut[1].Segment.ID == g.cut[0].Segment.ID {
		t.Fatalf("cut %d stripes", len(g.cut))
	}
	if h := g.cut[1].Header; h.Flags&stripe.Relocation == 0 || h.Seq != 2 || h.Blocks != 8 || h.Shape.Data.Count() != 2 {
		t.Errorf("the relocation is %+v", h)
	}
	full := write.New(write.Config{Epoch: 1, Geometry: layout.Geometry{K: 2, M: 1}})
	g = &grants{c: full, full: true, done: map[write.WriteID]error{}}
	check(full.Submit(0, write.Write{ID: 1, Ranges: blocks(0, 1)}))
	if !errors.Is(g.done[1], errs.NoSpace) {
		t.Fatalf("a write into a full cell: %v", g.done[1])
	}
	_, _, _, err = full.RelocationRoom(0)
	check(err)
	if _, _, ready, err := full.RelocationRoom(0); !ready || err != nil {
		t.Fatalf("no relocation in a full cell: %v", err)
	}
	full.Relocate(0, 2, blocks(100, 8))
	check(full.Submit(0, write.Write{ID: 3, Ranges: blocks(1, 1)}))
	full.Tick(3 * time.Second)
	g.take(3 * time.Second)
	if len(g.cut) != 1 || g.cut[0].Header.Blocks != 8 || !errors.Is(g.done[3], errs.NoSpace) {
		t.Errorf("cut %d stripes, the write: %v: the reserve is for relocations", len(g.cut), g.done[3])
	}
	full.CloseCold(3 * time.Second)
	if err := full.Check(); err != nil {
		t.Error(err)
	}
}

// Nothing else may happen to an idle writer, so only a tick can wake a relocation that waits
// out the backoff.
func TestARefusedSegmentForRelocationsIsRequestedAgainAfterATick(t *testing.T) {
	c := write.New(write.Config{Epoch: 1, Geometry: layout.Geometry{K: 2, M: 1}})
	_, _, _, _ = c.RelocationRoom(0)
	c.Granted(0, c.Take(nil)[0].Allocation.Request, nil, errs.New(errs.Frozen, "", "too few servers"))
	if _, _, _, err := c.RelocationRoom(0); !errors.Is(err, errs.Frozen) {
		t.Fatalf("got %v, want the refusal", err)
	}
	if _, _, ready, err := c.RelocationRoom(0); ready || err != nil || len(c.Take(nil)) > 0 {
		t.Fatalf("ready %v, error %v; want it to wait", ready, err)
	}
	at, ok := c.NextTick()
	if !ok {
		t.Fatal("no tick is due")
	}
	c.Tick(at)
	if again, ok := c.NextTick(); ok {
		t.Errorf("another tick is due at %v", again)
	}
	_, _, _, _ = c.RelocationRoom(at)
	if list := c.Take(nil); len(list) != 1 || !list[0].Allocation.Cold {
		t.Errorf("got %+v, want a request for a segment", list)
	}
}

func TestARelocationFillsItsSegmentBeforeItGetsAnother(t *testing.T) {
	g := &grants{c: write.New(write.Config{Epoch: 1, Geometry: layout.Geometry{K: 2, M: 1}}), done: map[write.WriteID]error{}, long: 4 * layout.BlockSize}
	for i, want := range []layout.BlockCount{0, 8, 2, 0, 8} {
		_, room, _, err := g.c.RelocationRoom(0)
		if room != want || err != nil {
			t.Fatalf("step %d: room for %d blocks, want %d: %v", i, room, want, err)
		}
		if room > 0 {
			g.c.Relocate(0, write.WriteID(i), blocks(100, uint32(min(room, 6))))
		}
		g.take(0)
	}
}

// waitingWrite returns a core in a full cell, with write 1 waiting for space.
func waitingWrite(t *testing.T) *grants {
	t.Helper()
	g := &grants{c: write.New(write.Config{Epoch: 1, Geometry: layout.Geometry{K: 2, M: 1}}), full: true, done: map[write.WriteID]error{}}
	g.c.WaitForSpace(true)
	if err := g.c.Submit(0, write.Write{ID: 1, Ranges: blocks(0, 1)}); err != nil {
		t.Fatal(err)
	}
	g.take(0)
	if len(g.done) > 0 || !g.c.Starved() {
		t.Fatalf("the write does not wait: %v", g.done)
	}
	return g
}

func TestARelocationOvertakesAWriteThatWaitsForSpace(t *testing.T) {
	g := waitingWrite(t)
	_, _, _, _ = g.c.RelocationRoom(0)
	g.take(0)
	g.c.Relocate(0, 2, blocks(0, 4))
	g.take(0)
	g.full = false
	g.c.Tick(time.Second)
	g.take(time.Second)
	if len(g.cut) != 2 || g.cut[0].Header.Flags&stripe.Relocation == 0 || g.cut[1].Pieces[0].Write != 1 || g.done[1] != nil {
		t.Errorf("%d stripes, and the write ended with %v; want the relocation, then the write", len(g.cut), g.done[1])
	}
}

func TestWaitingEndsOnlyForTheLogThatWasMeasured(t *testing.T) {
	g := waitingWrite(t)
	_, _, _, _ = g.c.RelocationRoom(0)
	g.take(0)
	g.c.Relocate(0, 2, blocks(0, 4))
	g.c.StopWaiting(0, 0)
	if g.take(0); g.done[1] != nil {
		t.Fatalf("the write failed by a measurement that a stripe has outdated: %v", g.done[1])
	}
	g.c.StopWaiting(0, 1)
	if g.take(0); !errors.Is(g.done[1], errs.NoSpace) {
		t.Errorf("the write ended with %v, want no-space", g.done[1])
	}
}
