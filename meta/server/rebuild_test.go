package server

import (
	"errors"
	"testing"
	"time"

	"strake/meta/reconcile"
	"strake/proto/pb"
)

func TestTheRateOfRebuildsIsThatOfLately(t *testing.T) {
	var m made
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
			m.note(reconcile.Rebuild{}, &pb.RebuiltShard{WrittenBytes: phase.bytes}, phase.err, now)
			now = now.Add(time.Second)
		}
		if got := m.rate(now); got < phase.least || got > phase.most {
			t.Errorf("%s: %d bytes a second, want %d to %d", phase.what, got, phase.least, phase.most)
		}
	}
	if got := m.rate(now.Add(3 * rateWindow)); got != 0 {
		t.Errorf("long after the last shard: %d bytes a second", got)
	}
}
