package writebuf

import (
	"cmp"
	"context"
	"sync"
	"time"

	"strake/internal/membudget"
	"strake/internal/task"
)

const (
	// OwnFlights is how many writes a node may always have in flight: 64 MiB. It borrows the memory for
	// up to maxFlights, which is 256 MiB.
	OwnFlights = 16
	maxFlights = 64
	// A write counts as queued if it takes more than queuedAfter times as long as the fastest.
	queuedAfter = 2
)

// Window bounds a node's writes in flight. It grows while more than half of it is in use and big writes do
// not queue. Once they queue, more writes in flight would only take memory, and delay the next commit. It
// is safe for concurrent use.
type Window struct {
	rt     task.Runtime
	budget *membudget.Budget
	free   chan struct{} // has a token for each write that may begin

	mu      sync.Mutex    // guards all below
	size    int           // the tokens, free or not
	fastest time.Duration // the shortest duration of a big write since the window was last idle, or 0
	needed  bool          // more than half of it was in use at some time since the last Trim
}

// NewWindow returns a Window that the caller must close.
func NewWindow(rt task.Runtime, budget *membudget.Budget) *Window {
	w := &Window{rt: rt, budget: budget, free: make(chan struct{}, maxFlights), size: OwnFlights}
	for range OwnFlights {
		w.free <- struct{}{}
	}
	return w
}

// Acquire waits until another write may begin. Unless ctx ends first, Release must follow.
func (w *Window) Acquire(ctx context.Context) error {
	if err := ctx.Err(); err != nil {
		return err
	}
	return w.rt.Wait(ctx, w.free)
}

// Release ends a write, given its size in bytes and its duration.
func (w *Window) Release(bytes int, took time.Duration) {
	w.mu.Lock()
	defer w.mu.Unlock()
	wellUsed := len(w.free) < w.size/2
	if bytes == Big {
		w.fastest = min(cmp.Or(w.fastest, took), took)
		w.needed = w.needed || wellUsed
	}
	switch queued := took > queuedAfter*w.fastest; {
	case bytes != Big:
	case queued && w.size > OwnFlights:
		w.shrink()
		return
	case !queued && wellUsed:
		w.grow()
	}
	w.free <- struct{}{}
}

// grow adds a token, if there is memory for it. The caller holds mu.
func (w *Window) grow() {
	borrowed := w.size < maxFlights && w.budget.Take(Big)
	if borrowed {
		w.size++
		w.free <- struct{}{}
	}
}

// shrink removes a token that the caller has taken. The caller holds mu.
func (w *Window) shrink() {
	w.size--
	w.budget.Add(Big)
}

// Trim gives the borrowed memory back, unless it was needed since the last call.
func (w *Window) Trim() {
	w.mu.Lock()
	defer w.mu.Unlock()
	if !w.needed {
		w.releaseBorrowed()
		w.fastest = 0
	}
	w.needed = false
}

// Close gives the borrowed memory back. No write may be in flight.
func (w *Window) Close() {
	w.mu.Lock()
	defer w.mu.Unlock()
	w.releaseBorrowed()
}

// releaseBorrowed removes the borrowed tokens that are free. The caller holds mu.
func (w *Window) releaseBorrowed() {
	for w.size > OwnFlights {
		select {
		case <-w.free:
			w.shrink()
		default:
			return
		}
	}
}
