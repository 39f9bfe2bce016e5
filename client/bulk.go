package client

import (
	"runtime"
	"slices"

	"strake/internal/yield"
)

// bulk keeps large writes from taking every processor of the Go scheduler, which knows
// no priorities: a small read of the same process would stand in line behind each
// goroutine that copies or encodes, milliseconds for each. They take turns instead, on
// all processors but one. Nothing in a turn waits for anything. Safe for concurrent use.
type bulk struct {
	turns chan struct{}
	// Who copies waits here first, so that few stand before a stripe that is to be sent:
	// its time runs from its cut, and its servers would be taken for late.
	copiers chan struct{}
	yield   *yield.Yielder
}

func newBulk(y *yield.Yielder) bulk {
	n := max(1, runtime.GOMAXPROCS(0)-1)
	return bulk{make(chan struct{}, n), make(chan struct{}, n), y}
}

// do runs work on n bytes, in a turn unless they are few.
func (b bulk) do(n int, work func()) {
	if n > smallJob {
		b.turns <- struct{}{}
		defer func() { <-b.turns }()
	}
	work()
}

// copy copies in steps, since the garbage collector can't stop a goroutine within one,
// and all others stand still until it has.
func (b bulk) copy(dst, src []byte) {
	if len(src) > smallJob {
		b.copiers <- struct{}{}
		defer func() { <-b.copiers }()
	}
	b.do(len(src), func() {
		for step := range slices.Chunk(src, smallJob) {
			dst = copyStep(dst, step)
			b.yield.After(len(step))
		}
	})
}

// copyStep gives what is left of dst. Its call is where a goroutine can be stopped.
//
//go:noinline
func copyStep(dst, src []byte) []byte { return dst[copy(dst, src):] }
