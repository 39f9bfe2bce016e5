package writer

import (
	"slices"
	"sync"

	"strake/internal/cpuyield"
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
	// A copy queues here first, so that few copies are ahead of a stripe that waits for a
	// slot. The stripe's timeout runs from its cut, and its servers would be taken for slow.
	copiers chan struct{}

	completions, flights, syncCalls sync.Pool
}

// NewShared returns the shared state for a process that runs on so many processors. The
// Yielder may be nil.
func NewShared(builder *build.Builder, y *cpuyield.Yielder, processors int) *Shared {
	n := max(1, processors-1)
	return &Shared{builder: builder, yield: y, workers: min(maxWorkers, processors), slots: make(chan struct{}, n), copiers: make(chan struct{}, n)}
}

// limit runs work on n bytes, in a slot unless they are few.
func (s *Shared) limit(n int, work func()) {
	if n > smallJob {
		s.slots <- struct{}{}
		defer func() { <-s.slots }()
	}
	work()
}

// copy copies in steps, because the garbage collector cannot stop a goroutine within one, and
// all other goroutines stay stopped until it has.
func (s *Shared) copy(dst, src []byte) {
	if len(src) > smallJob {
		s.copiers <- struct{}{}
		defer func() { <-s.copiers }()
	}
	s.limit(len(src), func() {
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
