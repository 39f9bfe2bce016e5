package peers

import (
	"context"
	"slices"
	"testing"
	"time"

	"strake/client/internal/peers/lateness"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

func TestDecodingTakesShardsInOrderUnlessTheirServersAreBusy(t *testing.T) {
	queues := []time.Duration{20 * busyQueue, busyQueue / 2, 0, 5 * busyQueue}
	p, s := NewHealth(), &session.Segment{}
	s.Shards = slices.Grow(s.Shards, len(queues))[:len(queues)]
	for i, queue := range queues {
		s.Shards[i].Server = layout.ServerID(i + 1)
		p.reads.queues[s.Shards[i].Server] = queue
	}
	for set, want := range map[layout.Mask]layout.ShardIndex{0b1111: 1, 0b1101: 2, 0b1001: 3, 0b0001: 0} {
		if got := p.LeastBusy(s, set); got != want {
			t.Errorf("of the shards %04b, %d is chosen, want %d", set, got, want)
		}
	}
}

func TestADeadlineThatCannotBeMetIsRefusedAtOnce(t *testing.T) {
	p, now := NewHealth(), time.Now()
	for range 100 {
		p.reads.add(lateness.Request{Bytes: 4096}, &frame.Reply{Service: 100 * time.Microsecond})
		p.reads.add(lateness.Request{Bytes: 1 << 20}, &frame.Reply{Service: 10 * time.Second})
	}
	for _, c := range []struct {
		left    time.Duration
		largest int
		want    errs.Kind
	}{
		{time.Hour, 4096, errs.OK}, {10 * time.Microsecond, 4096, errs.Deadline},
		{time.Hour, 1 << 20, errs.OK}, {time.Second, 1 << 20, errs.Deadline}, {time.Second, 4096, errs.OK},
		{time.Second, lateness.Large, errs.OK}, // nothing is known of these
	} {
		ctx, cancel := context.WithDeadline(t.Context(), now.Add(c.left))
		if err := p.CheckDeadline(ctx, c.largest, now); errs.KindOf(err) != c.want {
			t.Errorf("%v for %d bytes: %v, want %v", c.left, c.largest, err, c.want)
		}
		cancel()
	}
}
