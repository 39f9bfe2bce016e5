package writer

import (
	"context"
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
)

// rangeLock orders writes to the same blocks. A write of whole blocks locks its range shared.
// An unaligned write locks it exclusively, so that no other write comes between its read and
// its write of the edge blocks. A write holds the lock only until it is submitted, so a list of
// holders is enough. The zero value is ready, and safe for concurrent use.
type rangeLock struct {
	mu    sync.Mutex
	held  []lockedRange // guarded by mu
	last  uint64        // guarded by mu: the newest holder's id
	freed signal        // guarded by mu: a holder has left
}

type lockedRange struct {
	layout.Range
	exclusive bool
	id        uint64
}

// lock waits until no conflicting holder is left, or until ctx ends. It returns
// the id for unlock.
func (l *rangeLock) lock(ctx context.Context, rt task.Runtime, r layout.Range, exclusive bool) (id uint64, err error) {
	for {
		id, freed := l.try(r, exclusive)
		if freed == nil {
			return id, nil
		}
		if err := rt.Wait(ctx, freed); err != nil {
			return 0, errs.Wrap(err, "wait for another write to the same blocks")
		}
	}
}

// try takes the range, or returns a channel that is closed when a holder leaves.
func (l *rangeLock) try(r layout.Range, exclusive bool) (id uint64, freed <-chan struct{}) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.conflicts(r, exclusive) {
		return 0, l.freed.next()
	}
	l.last++
	l.held = append(l.held, lockedRange{r, exclusive, l.last})
	return l.last, nil
}

func (l *rangeLock) conflicts(r layout.Range, exclusive bool) bool {
	for _, h := range l.held {
		if (exclusive || h.exclusive) && h.Overlaps(r) {
			return true
		}
	}
	return false
}

func (l *rangeLock) unlock(id uint64) {
	l.mu.Lock()
	defer l.mu.Unlock()
	for i, h := range l.held {
		if h.id == id {
			l.held = append(l.held[:i], l.held[i+1:]...)
			break
		}
	}
	l.freed.broadcast()
}
