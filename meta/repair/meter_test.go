package repair

import (
	"errors"
	"testing"
	"time"

	"strake/meta/repair/reconcile"
	"strake/proto/pb"
)

func TestTheRateOfRebuildsIsThatOfLately(t *testing.T) {
	var m Meter
	now := time.Unix(1000, 0)
	for _, phase := range []struct {
		what        string
		seconds     int
		bytes       uint64 // of a shard each second
		err         error
		least, most uint64
	}{
		{"in the first window", 15, 1000, nil, 900, 1100},
		{"as the window turns", 8, 1000, nil, 900, 1100},
		{"soon after it got faster", 10, 5000, nil, 1500, 4500},
		{"two windows later", 45, 5000, nil, 4500, 5500},
		{"when all tries fail", 45, 5000, errors.New("no"), 0, 0},
		{"when they succeed again", 45, 1000, nil, 900, 1100},
	} {
		for range phase.seconds {
			m.start(now)
			m.finish(reconcile.Rebuild{}, phase.bytes, &pb.RebuiltShard{WrittenBytes: phase.bytes}, phase.err, now)
			now = now.Add(time.Second)
		}
		if _, got, _ := m.Read(now, 0, 0); got < phase.least || got > phase.most {
			t.Errorf("%s: %d bytes a second, want %d to %d", phase.what, got, phase.least, phase.most)
		}
	}
	if _, got, _ := m.Read(now.Add(3*rateWindow), 0, 0); got != 0 {
		t.Errorf("long after the last shard: %d bytes a second", got)
	}
}

// TestTheFirstETAHasABasis: eight shards at a time take 4 s, and a tiny one ends before them.
func TestTheFirstETAHasABasis(t *testing.T) {
	const shard, tiny, atOnce = 64 << 20, 8 << 10, 8
	for what, written := range map[string]uint64{"rebuilds": shard, "repairs": tiny} {
		var m Meter
		at := func(second int64) time.Time { return time.Unix(1000+second, 0) }
		eta := func(second int64) uint64 {
			_, _, eta := m.Read(at(second), 10*atOnce*shard, atOnce*shard)
			return eta
		}
		eta(-15) // somebody watches the idle cell
		for range 1 + atOnce {
			m.start(at(0))
		}
		m.finish(reconcile.Rebuild{}, tiny, &pb.RebuiltShard{WrittenBytes: tiny}, nil, at(1))
		if got := eta(1); got != 0 {
			t.Errorf("%s, after the tiny shard: %d s, want none", what, got)
		}
		for range atOnce {
			m.finish(reconcile.Rebuild{}, shard, &pb.RebuiltShard{WrittenBytes: written}, nil, at(4))
		}
		if got := eta(4); got != 40 {
			t.Errorf("%s, with ten rounds left: %d s, want 40", what, got)
		}
	}
}
