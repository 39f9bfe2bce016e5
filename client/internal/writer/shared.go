package writer

import (
	"slices"
	"sync"

	"strake/internal/cpuyield"
	"strake/internal/layout"
	"strake/proto/stripe/build"
)

// maxWorkers bounds the workers of one Writer. Each encodes a few GB/s.
const maxWorkers = 16

// Shared is what the Writers of one cell have in common: the stripe encoder, pools, and a limit
// on large copies and encodings.
//
// The Go scheduler has no priorities, so a small read would queue for milliseconds behind each
// goroutine that copies or encodes. Large work therefore takes a slot, and there are slots for
// all processors but one. Nothing blocks while it holds a slot. Shared is safe for concurrent use.
type Shared struct {
	builder *build.Builder
	yield   *cpuyield.Yielder
	workers int
	slots   chan struct{}

	mu         sync.Mutex
	semaphores map[queueKey]chan struct{} // guarded by mu

	completions, flights, syncCalls sync.Pool
}

// queueKey identifies a queue in which large work waits before it competes for a slot, so that one queue's backlog cannot
// get far ahead of another queue's work. Each class has its own queue. Memory copies are queued separately,
// because a stripe's timeout starts when it is cut. Its servers would appear slow if its encoding waited
// behind copies.
type queueKey struct {
	class  layout.Class
	copies bool
}

// NewShared returns the shared state for a process with the given number of processors. The Yielder may be nil.
func NewShared(builder *build.Builder, y *cpuyield.Yielder, processors int) *Shared {
	n := max(1, processors-1)
	return &Shared{builder: builder, yield: y, workers: min(maxWorkers, processors), slots: make(chan struct{}, n), semaphores: map[queueKey]chan struct{}{}}
}

// limit runs work, which processes n bytes. It takes a slot unless n is small.
func (s *Shared) limit(key queueKey, n int, work func()) {
	if n > smallJob {
		semaphore := s.semaphoreOf(key)
		semaphore <- struct{}{}
		defer func() { <-semaphore }()
		s.slots <- struct{}{}
		defer func() { <-s.slots }()
	}
	work()
}

// semaphoreOf returns the semaphore that limits how much of a queue's work holds or competes for a slot.
func (s *Shared) semaphoreOf(key queueKey) chan struct{} {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.semaphores[key] == nil {
		s.semaphores[key] = make(chan struct{}, cap(s.slots))
	}
	return s.semaphores[key]
}

// copy copies in steps, because the garbage collector cannot stop a goroutine in the middle of a copy, and
// all other goroutines stay paused while it waits.
func (s *Shared) copy(class layout.Class, dst, src []byte) {
	s.limit(queueKey{class: class, copies: true}, len(src), func() {
		for step := range slices.Chunk(src, smallJob) {
			dst = copyStep(dst, step)
			s.yield.After(len(step))
		}
	})
}

// copyStep returns the rest of dst. Its call is a preemption point.
//
//go:noinline
func copyStep(dst, src []byte) []byte { return dst[copy(dst, src):] }
