package profile

import (
	"time"

	"github.com/tidwall/btree"
)

// maxDepth is the greatest depth that is counted separately.
const maxDepth = 1 << 16

// Depth is the number of requests in flight.
type Depth struct {
	Mean     float64 `json:"mean"`            // over the whole trace
	MeanBusy float64 `json:"mean_while_busy"` // over the time with any request in flight
	P50      int     `json:"p50"`             // as each request started, itself included
	P99      int     `json:"p99"`
	Max      int     `json:"max"`
}

type depthTally struct {
	ends     *btree.BTreeG[ending] // the end times of the requests in flight
	counts   []int64               // request counts, by the depth at their start
	requests int64
	waited   float64       // the sum of all latencies, in nanoseconds
	busy     time.Duration // time with any request in flight
	until    time.Duration // the latest end
}

type ending struct {
	at      time.Duration
	request int64
}

func (a ending) before(b ending) bool { return a.at < b.at || a.at == b.at && a.request < b.request }

func (t *depthTally) add(start, end time.Duration) {
	if t.ends == nil {
		t.ends = btree.NewBTreeGOptions(ending.before, btree.Options{NoLocks: true})
	}
	for first, ok := t.ends.Min(); ok && (first.at <= start || t.ends.Len() == maxDepth); first, ok = t.ends.Min() {
		t.ends.PopMin()
	}
	t.requests++
	t.ends.Set(ending{end, t.requests})
	for t.ends.Len() >= len(t.counts) {
		t.counts = append(t.counts, 0)
	}
	t.counts[t.ends.Len()]++
	t.waited += float64(end - start)
	t.busy += max(0, end-max(start, t.until))
	t.until = max(t.until, end)
}

func (t *depthTally) result(duration time.Duration) *Depth {
	if t.requests == 0 {
		return nil
	}
	d := &Depth{Mean: ratio(t.waited, duration), MeanBusy: ratio(t.waited, t.busy), Max: len(t.counts) - 1}
	var below int64
	for depth, n := range t.counts {
		if below*2 < t.requests {
			d.P50 = depth
		}
		if below*100 < t.requests*99 {
			d.P99 = depth
		}
		below += n
	}
	return d
}
