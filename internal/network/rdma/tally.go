package rdma

import (
	"cmp"
	"slices"
	"sync"
	"time"
)

// Dialed counts the data connections that this process has opened.
var Dialed Tally

// Tally counts connections by transport and fallback reason. The zero value is ready, and safe for
// concurrent use.
type Tally struct {
	mu     sync.Mutex
	counts map[Reason]*Count // guarded by mu
}

// Count is the connections that use TCP for one reason, or RDMA if the reason is empty.
type Count struct {
	Fallback // that of the most recent connection
	Peer     string
	At       time.Time
	Open     int
	Total    uint64
}

// Transport returns "rdma" or "tcp".
func (c Count) Transport() string {
	if c.Reason == "" {
		return "rdma"
	}
	return "tcp"
}

// Add counts a connection until closed is called. why is nil if it uses RDMA.
func (t *Tally) Add(peer string, why *Fallback) (closed func()) {
	why = cmp.Or(why, &Fallback{})
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.counts == nil {
		t.counts = map[Reason]*Count{}
	}
	c := cmp.Or(t.counts[why.Reason], &Count{})
	*c, t.counts[why.Reason] = Count{*why, peer, time.Now(), c.Open + 1, c.Total + 1}, c
	return sync.OnceFunc(func() {
		t.mu.Lock()
		defer t.mu.Unlock()
		c.Open--
	})
}

// Counts returns a Count for each reason that has occurred, with RDMA first.
func (t *Tally) Counts() (list []Count) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, c := range t.counts {
		list = append(list, *c)
	}
	slices.SortFunc(list, func(a, b Count) int { return cmp.Compare(a.Reason, b.Reason) })
	return list
}
