package write

import (
	"testing"

	"strake/internal/layout"
)

// Segments that never got a turn would leave the data on the devices of the few that complement each other.
func TestASegmentGetsItsTurnUnlessItsBusiestDeviceIsBusier(t *testing.T) {
	var devices [6]device
	for i := range devices {
		devices[i].server = &server{}
	}
	segmentOn := func(last layout.Seq, on ...int) *segment {
		s := &segment{last: last}
		for _, i := range on {
			s.shards = append(s.shards, shard{device: &devices[i]})
		}
		return s
	}
	oldest, newer, busy := segmentOn(1, 0, 1), segmentOn(2, 2, 3), segmentOn(3, 0, 1, 2)
	c := &Core{cfg: Config{InFlight: 4, Widening: defaultWidening}, open: []*segment{newer, oldest}}
	c.flight = []*entry{{seg: busy, parts: 0b111}}
	if c.nextInTurn(0) != oldest {
		t.Error("the oldest segment was passed over, although no device of it has more backlog than the other's busiest")
	}
	c.flight = append(c.flight, &entry{seg: busy, parts: 0b001})
	if c.nextInTurn(0) != newer {
		t.Error("the segment with the busiest device got the turn")
	}
}
