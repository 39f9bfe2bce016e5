package fleet

import (
	"sync"
	"time"

	"strake/meta/repair/reconcile"
	"strake/meta/state"
)

// Summary caches a value that is computed from every device, so that a call does not cost more
// as the cell grows. In a large cell the value may be a second old, but is never older than
// the records of servers and devices. In a small cell it is always computed. The zero value is ready.
type Summary[T any] struct {
	mu     sync.Mutex
	began  time.Time        // guarded by mu: the first Get
	survey reconcile.Survey // guarded by mu
	value  T                // guarded by mu
}

// Get returns the value, which callers must not change. compute must not block.
func (s *Summary[T]) Get(view *state.View, now time.Time, compute func() T) T {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.began.IsZero() {
		s.began = now
	}
	if s.survey.Due(view, now.Sub(s.began)) {
		s.value = compute()
	}
	return s.value
}
