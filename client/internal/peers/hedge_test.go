package peers

import (
	"slices"
	"testing"
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
)

func TestDecodingTakesShardsInOrderUnlessTheirServersAreBusy(t *testing.T) {
	queues := []time.Duration{20 * busyQueue, busyQueue / 2, 0, 5 * busyQueue}
	p, s := NewHealth(), &session.Segment{}
	s.Shards = slices.Grow(s.Shards, len(queues))[:len(queues)]
	for i, queue := range queues {
		s.Shards[i].Server = layout.ServerID(i + 1)
		p.of(s.Shards[i].Server).queue = queue
	}
	for set, want := range map[layout.Mask]layout.ShardIndex{0b1111: 1, 0b1101: 2, 0b1001: 3, 0b0001: 0} {
		if got := p.LeastBusy(s, set); got != want {
			t.Errorf("of the shards %04b, %d is chosen, want %d", set, got, want)
		}
	}
}
