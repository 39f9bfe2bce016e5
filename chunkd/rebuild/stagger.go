package rebuild

import (
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// staggerOver is the time over which the first rebuilds of a server are spread.
	staggerOver = 2 * time.Second
	// staggerAfter is how long no rebuild must arrive before the next ones are staggered again.
	staggerAfter = time.Minute
)

// stagger spreads out the starts of the rebuilds that one failure triggers across the cell. Each of
// them connects, lists and allocates memory before any scheduler can throttle it. The zero value is
// ready; safe for concurrent use.
type stagger struct {
	mu          sync.Mutex
	first, last time.Time // guarded by mu
}

// delay returns how long a rebuild that arrives now should wait.
func (s *stagger) delay(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) > staggerAfter {
		s.first = now
	}
	s.last = now
	return rand.N(max(1, staggerOver-now.Sub(s.first)))
}
