package client

import (
	"testing"
	"time"

	"strake/client/internal/clean"
	"strake/client/internal/extent"
	"strake/client/internal/peers"
	"strake/internal/layout"
	"strake/proto/frame"
)

// A cleaner that is told of readers slows down for a while, unless space is short.
func TestACleanerGivesWayToReaders(t *testing.T) {
	shards := &peers.Peers{}
	c := &cleaner{v: &Volume{cell: &Cell{peers: shards}}}
	idle, short := &round{}, &round{inTurn: true}
	if got := c.rate(idle); got != idleRate {
		t.Errorf("alone: %d bytes a second", got)
	}
	shards.NoteReply(layout.ClassBackground, &frame.Reply{Reading: true}, time.Now().Add(time.Hour))
	if got, urgent := c.rate(idle), c.rate(short); got != readRate || urgent != idleRate {
		t.Errorf("beside readers: %d bytes a second, %d where space is short", got, urgent)
	}
	shards.NoteReply(layout.ClassBackground, &frame.Reply{Reading: true}, time.Now().Add(-2*time.Second))
	if got := c.rate(idle); got != idleRate {
		t.Errorf("after readers: %d bytes a second", got)
	}
}

// A cleaner goes on slowly beside a client that writes, and faster within a second of
// the last write.
func TestACleanerKnowsWhenAClientStopsWriting(t *testing.T) {
	c := &cleaner{v: &Volume{cell: &Cell{peers: &peers.Peers{}}}}
	c.v.stats.writes.Add(1)
	if got, urgent := c.rate(&round{}), c.rate(&round{inTurn: true}); got != busyRate || urgent != idleRate {
		t.Errorf("beside a writer: %d bytes a second, %d where space is short", got, urgent)
	}
	var l lately
	begun := time.Now()
	for _, step := range []struct {
		after time.Duration
		count uint64
		want  bool
	}{{0, 5, true}, {900 * time.Millisecond, 5, true}, {time.Second, 5, false}, {2 * time.Second, 6, true}, {3 * time.Second, 6, false}} {
		if got := l.within(time.Second, step.count, begun.Add(step.after)); got != step.want {
			t.Errorf("after %v with count %d: %v", step.after, step.count, got)
		}
	}
}

// A volume that is overwritten in order empties its old segment by itself.
func TestWhatIsLiveInOpenSegmentsCountsAsNeeded(t *testing.T) {
	const blocks = 1 << 16
	c := cleaner{geometry: layout.Geometry{K: 4, M: 2}}
	var all census
	old := segmentInfo{own: true, sealed: true, first: 1, geometry: c.geometry, stored: clean.Needs(blocks, c.geometry)}
	all.add(extent.SegmentLive{Segment: 1, Blocks: blocks / 4}, old, layout.Held{})
	if r := c.plan(&all, situation{busy: true}); len(r.victims) != 1 {
		t.Errorf("victims %v of a volume that is three quarters garbage", r.victims)
	}
	all.add(extent.SegmentLive{Segment: 2, Blocks: blocks * 3 / 4}, segmentInfo{own: true, geometry: c.geometry}, layout.Held{})
	if r := c.plan(&all, situation{busy: true}); len(r.victims) != 0 {
		t.Errorf("victims %v though there is less garbage than live data", r.victims)
	}
}
