package peers

import (
	"context"
	"time"

	"strake/client/internal/peers/lateness"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/frame"
)

// busyQueue is the mean queueing delay above which a server is busy.
const busyQueue = 2 * time.Millisecond

// readTimes predicts how long reads take. It is not used to mark devices as suspect.
type readTimes struct {
	atDrive [3]qos.LatencyHistogram           // by size class
	queues  map[layout.ServerID]time.Duration // a moving average
}

func (t *readTimes) ofSize(bytes int) *qos.LatencyHistogram {
	return &t.atDrive[lateness.SizeClass(bytes)]
}

func (t *readTimes) add(r lateness.Request, reply *frame.Reply) {
	if r.Op == lateness.Read {
		t.ofSize(r.Bytes).Add(reply.Service)
		t.queues[r.Server] += (reply.Queue - t.queues[r.Server]) / 16
	}
}

// CheckDeadline refuses a read whose deadline is closer than the 10th percentile of the drives' time for its largest request.
func (h *Health) CheckDeadline(ctx context.Context, largest int, now time.Time) error {
	end, ok := ctx.Deadline()
	if !ok {
		return nil
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	if times, left := h.reads.ofSize(largest), end.Sub(now); times.P99() > 0 && left < times.P10 {
		return errs.New(errs.Deadline, "read from the shards", "the deadline is in %v, but a request of %s takes at least %v", max(left, 0), layout.SizeText(uint64(largest)), times.P10)
	}
	return nil
}

// LeastBusy returns the first shard in set whose server is not busy, or else the one with the shortest
// queue. Decoding would otherwise put the whole load of a lost device on each of the few devices that share
// most of its segments.
func (h *Health) LeastBusy(s *session.Segment, set layout.Mask) (best layout.ShardIndex) {
	h.mu.Lock()
	defer h.mu.Unlock()
	var shortest time.Duration
	for ; set != 0; set &= set - 1 {
		shard, _ := set.Nth(0)
		queue := max(h.reads.queues[s.Shards[shard].Server], busyQueue)
		if shortest == 0 || queue < shortest {
			best, shortest = shard, queue
		}
	}
	return best
}
