package rebuild

import (
	"math/rand/v2"
	"sync"
	"time"
)

const (
	// staggerOver is the time over which the first rebuilds of a server are spread.
	staggerOver = 2 * time.Second
	// staggerAfter is after how long without a new one they count as the first again.
	staggerAfter = time.Minute
)

// stagger keeps the rebuilds that one loss sets off in the whole cell from beginning in the
// same moment. Each connects, lists and finds new memory before any scheduler has seen a
// piece of it. The zero value is ready; safe for concurrent use.
type stagger struct {
	mu          sync.Mutex
	first, last time.Time // guarded by mu
}

// delay is how long a rebuild that comes now should wait.
func (s *stagger) delay(now time.Time) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	if now.Sub(s.last) > staggerAfter {
		s.first = now
	}
	s.last = now
	return rand.N(max(1, staggerOver-now.Sub(s.first)))
}
