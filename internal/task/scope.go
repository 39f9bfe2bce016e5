package task

import (
	"cmp"
	"context"
	"sync"
)

// Scope runs background tasks whose owner waits for them when it closes. The zero value
// runs them on [Real]. It is safe for concurrent use.
type Scope struct {
	RT Runtime // set before the first call

	mu      sync.Mutex
	running int           // guarded by mu
	idle    chan struct{} // guarded by mu: created by Close, closed when no task runs any more
}

// Go starts f as a task. After Close it returns false and does not run f.
func (s *Scope) Go(f func()) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.idle != nil {
		return false
	}
	s.running++
	cmp.Or(s.RT, Real).Go(func() {
		defer s.done()
		f()
	})
	return true
}

func (s *Scope) done() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.running--
	if s.running == 0 && s.idle != nil {
		close(s.idle)
	}
}

// Close refuses new tasks and waits for those that run. It does not cancel them.
func (s *Scope) Close() {
	s.mu.Lock()
	if s.idle == nil {
		s.idle = make(chan struct{})
		if s.running == 0 {
			close(s.idle)
		}
	}
	s.mu.Unlock()
	_ = cmp.Or(s.RT, Real).Wait(context.Background(), s.idle) // the context never ends
}
