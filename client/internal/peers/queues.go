package peers

import (
	"sync"
	"time"

	"strake/internal/layout"
)

const (
	// A reply counts as queued from minQueued on, and for queuedFor or queuedTimes its wait, whichever is longer.
	minQueued = 20 * time.Millisecond
	queuedFor = time.Second
	// A request may take queuedTimes as long as its class's requests have queued, up to maxQueued.
	queuedTimes  = 4
	maxQueued    = 10 * time.Second
	queueSamples = 16
)

// Queues remembers the long waits of each class in the servers' queues. A class that others outweigh may get no
// reply from a healthy server for seconds. A hedge would then wait as long, and use up k times as much of the
// class's share. The zero value is ready, and safe for concurrent use.
type Queues struct {
	mu      sync.Mutex
	byClass map[layout.Class][]queued // guarded by mu; oldest first
}

type queued struct {
	wait  time.Duration
	until time.Time
}

// Note records how long a request has waited in a server's queue.
func (q *Queues) Note(class layout.Class, wait time.Duration, now time.Time) {
	if wait < minQueued {
		return
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	if q.byClass == nil {
		q.byClass = map[layout.Class][]queued{}
	}
	list := append(q.byClass[class], queued{wait, now.Add(max(queuedFor, queuedTimes*wait))})
	q.byClass[class] = list[max(0, len(list)-queueSamples):]
}

// Usual returns how long queueing can explain that a request gets no reply.
func (q *Queues) Usual(class layout.Class, now time.Time) (longest time.Duration) {
	q.mu.Lock()
	defer q.mu.Unlock()
	for _, s := range q.byClass[class] {
		if now.Before(s.until) {
			longest = max(longest, s.wait)
		}
	}
	return min(queuedTimes*longest, maxQueued)
}
