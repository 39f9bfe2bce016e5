package collect

import (
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

var fourPlusTwo = layout.Geometry{K: 4, M: 2}

// answered returns a Core in a background collection that has reported a usage.
func answered(u *Usage, a backpressure.Answer) *Core {
	c := New(Config{Busy: Busy, Idle: Idle, MaxMapSegments: 8}, fourPlusTwo)
	c.Begin(true)
	c.Report(u, false)
	c.Answered(a)
	return c
}

// sealed returns a segment that once held so many blocks.
func sealed(id layout.SegmentID, blocks, live layout.BlockCount) Segment {
	return Segment{ID: id, Live: live, Stored: Needs(blocks, fourPlusTwo), Shards: fourPlusTwo.Shards()}
}

var urgent = backpressure.Answer{Room: 1 << 20, Headroom: 8 << 20, Collect: true}

// A volume that is overwritten in order empties its old segment by itself.
func TestLiveBlocksInOpenSegmentsCountAsNeeded(t *testing.T) {
	const blocks = 1 << 16
	u := &Usage{Own: []Segment{sealed(1, blocks, blocks/4)}, Newest: 2, Busy: true}
	if r, _ := answered(u, backpressure.Answer{}).Plan(time.Time{}, u); r == nil || len(r.Victims) != 1 {
		t.Errorf("round %+v of a volume that is three quarters garbage", r)
	}
	u.Unsealed = blocks * 3 / 4
	if r, _ := answered(u, backpressure.Answer{}).Plan(time.Time{}, u); r != nil {
		t.Errorf("round %+v though there is less garbage than live data", r)
	}
}

func TestAVolumeWithLittleGarbageCollectsInAShortageButIsNotSlowed(t *testing.T) {
	for _, unpaced := range []bool{false, true} {
		a := urgent
		a.Unpaced = unpaced
		limit := answered(&Usage{}, a).Start(&Round{live: 4096, gain: 256 << 10}, 4096, 3*4096)
		if (limit == 0) != unpaced {
			t.Errorf("with unpaced = %t, writes are limited to %d bytes a second", unpaced, limit)
		}
	}
}

func TestASmallerVictimIsTriedAfterARefusal(t *testing.T) {
	u := &Usage{Own: []Segment{sealed(1, 4096, 1024), sealed(2, 512, 400)}, Newest: 2}
	c := answered(u, urgent)
	for _, want := range []layout.SegmentID{1, 2, 1} {
		r, _ := c.Plan(time.Time{}, u)
		if r.Victims[0].ID != want {
			t.Fatalf("victims %v, want %d first", IDs(r.Victims), want)
		}
		c.Start(r, 0, 0)
		c.Finished(time.Unix(1, 0), r, Outcome{Err: errs.New(errs.NoSpace, "", "as scripted")})
	}
}

// Otherwise two stuck collectors would each keep the other's writes waiting.
func TestAStuckCollectorPromisesNothingUntilARoundSucceeds(t *testing.T) {
	u := &Usage{Own: []Segment{sealed(1, 4096, 1024)}, Newest: 1}
	c := answered(u, urgent)
	if report, send := c.End(errs.New(errs.NoSpace, "", "as scripted"), true, false); !send || !report.Stuck() {
		t.Fatalf("got %+v and %t, want a report that it is stuck", report, send)
	}
	c.Begin(true)
	if report := c.Report(u, true); !report.Stuck() {
		t.Errorf("the next collection reports %+v", report)
	}
	if c.Answered(backpressure.Answer{Headroom: 8 << 20}) {
		t.Error("writes fail before the collector has tried again")
	}
	r, _ := c.Plan(time.Time{}, u)
	if r == nil || r.Level != backpressure.Urgent {
		t.Fatalf("got %+v, want an urgent round", r)
	}
	c.Finished(time.Time{}, r, Outcome{Moved: 4096})
	if report := c.Report(u, true); report.Stuck() {
		t.Errorf("after a round it reports %+v", report)
	}
}
