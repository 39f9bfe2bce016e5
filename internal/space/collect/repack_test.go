package collect

import (
	"slices"
	"testing"
	"time"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

var healthy = backpressure.Answer{Room: 100 << 30, Headroom: 4 << 30, DataShards: 4, FullWidth: true, SmallShard: 2 << 20}

// withNarrow returns a usage of 16 GiB, and 12 MiB more at 3+2 in segment 2.
func withNarrow() *Usage {
	return &Usage{Own: []Segment{sealed(1, 1<<22, 1<<22), {ID: 2, Live: 3072, Stored: 20 << 20, Shards: 5}}, Newest: 2}
}

func TestNarrowDataIsWidenedOnlyWithTheServersAndTheRoomForIt(t *testing.T) {
	for name, change := range map[string]func(*backpressure.Answer){
		"healthy":       func(*backpressure.Answer) {},
		"unsteady":      func(a *backpressure.Answer) { a.FullWidth = false },
		"a server away": func(a *backpressure.Answer) { a.DataShards = 3 },
		"a shortage":    func(a *backpressure.Answer) { a.Shortage = 1 },
		"little room":   func(a *backpressure.Answer) { a.Room = a.Headroom + 16<<20 },
	} {
		a, u := healthy, withNarrow()
		change(&a)
		c := answered(u, a)
		c.Target()
		if r, _ := c.Plan(time.Time{}, u); (r != nil) != (name == "healthy") {
			t.Errorf("%s: got round %+v", name, r)
		}
	}
}

func TestWideningWhoseCopiesAreNarrowTooBacksOff(t *testing.T) {
	u := withNarrow()
	c := answered(u, healthy)
	var minutes []int
	for minute := range 130 {
		c.Begin(true)
		for range 3 {
			if r, _ := c.Plan(time.Unix(int64(60*minute), 0), u); r != nil {
				c.Start(r, 0, 0)
				u.Newest++
				u.Own[1].ID = u.Newest
				minutes = append(minutes, minute)
			}
		}
	}
	if want := []int{0, 1, 3, 7, 15, 31, 63, 123}; !slices.Equal(minutes, want) {
		t.Errorf("rounds in minutes %v, want %v", minutes, want)
	}
}

func TestHeldDataIsNotWidenedIfTheNewMapsMayTakeMore(t *testing.T) {
	for cost, want := range map[int64]bool{1 << 20: true, 1 << 30: false} {
		u := &Usage{Repackable: withNarrow().Own, MapCost: cost, Newest: 2}
		if r, _ := answered(u, healthy).Plan(time.Time{}, u); (r != nil && r.Compact) != want {
			t.Errorf("with maps of %d bytes: got round %+v", cost, r)
		}
	}
}

func TestAFailoverEverySecondLeavesSegmentsInProportionToTheData(t *testing.T) {
	const each = 16 // blocks
	a := healthy
	a.FullWidth = false
	u := &Usage{Busy: true}
	c := answered(u, a)
	add := func(blocks layout.BlockCount) {
		u.Newest++
		u.Own = append(u.Own, sealed(u.Newest, blocks, blocks))
	}
	var written, moved layout.BlockCount
	for second := range int64(3600) {
		add(each)
		written += each
		c.Begin(true)
		for {
			r, _ := c.Plan(time.Unix(second, 0), u)
			if r == nil {
				break
			}
			c.Start(r, 0, 0)
			u.Own = slices.DeleteFunc(u.Own, func(s Segment) bool { return slices.Contains(r.Victims, s) })
			add(layout.Blocks(r.live))
			moved += layout.Blocks(r.live)
		}
		most := backpressure.SmallSegments + backpressure.SegmentsFor(uint64(storedIn(u.Own)), fourPlusTwo, a.SmallShard)
		if len(u.Own) > int(most) {
			t.Fatalf("%d segments after %d s, want at most %d", len(u.Own), second, most)
		}
	}
	if moved > 2*written {
		t.Errorf("%d blocks were moved for %d that were written", moved, written)
	}
}
