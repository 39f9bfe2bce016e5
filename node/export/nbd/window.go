package nbd

import (
	"context"
	"sync/atomic"

	"golang.org/x/sync/semaphore"

	"strake/internal/membudget"
)

const (
	// minHeld is the minimum that a request takes of the window, so the window also
	// bounds the number of requests.
	minHeld = maxInFlightBytes / maxInFlight
	// maxBorrowed lets a window grow to the 256 MiB that a volume may have unflushed.
	maxBorrowed = 3 * maxInFlightBytes
)

// window bounds the payloads of one connection. It has maxInFlightBytes of its own. When those are
// taken, large requests borrow from the process's budget. Only one goroutine calls admit, and any goroutine
// may call release.
type window struct {
	own      *semaphore.Weighted
	borrowed atomic.Int64
}

func newWindow() *window { return &window{own: semaphore.NewWeighted(maxInFlightBytes)} }

// admit waits until there is room for a request with a payload of the given size.
func (w *window) admit(ctx context.Context, r *request, payload int64) error {
	r.held = max(payload, minHeld)
	fits := w.own.TryAcquire(r.held)
	if fits {
		return nil
	}
	if payload >= minHeld && w.borrowed.Load()+r.held <= maxBorrowed {
		r.borrowed = membudget.Process().Take(r.held)
	}
	if r.borrowed {
		w.borrowed.Add(r.held)
		return nil
	}
	return w.own.Acquire(ctx, r.held)
}

// release returns the room of a request that has been answered.
func (w *window) release(r *request) {
	if !r.borrowed {
		w.own.Release(r.held)
		return
	}
	w.borrowed.Add(-r.held)
	membudget.Process().Add(r.held)
}

// close returns what unanswered requests have borrowed. None may be running.
func (w *window) close() { membudget.Process().Add(w.borrowed.Swap(0)) }
