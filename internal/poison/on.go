//go:build poison

package poison

import (
	"math/rand/v2"
	"runtime"
	"time"
)

const (
	pattern  = 0xdb
	maxDelay = 2 * time.Millisecond
)

// Released overwrites a buffer that no code may use any more.
func Released(b []byte) {
	if len(b) == 0 {
		return
	}
	b[0] = pattern
	for n := 1; n < len(b); n *= 2 {
		copy(b[n:], b[:n])
	}
}

// Handoff sometimes lets other goroutines run first, and more rarely sleeps.
func Handoff() {
	switch n := rand.IntN(64); {
	case n == 0:
		time.Sleep(rand.N(maxDelay))
	case n < 16:
		runtime.Gosched()
	}
}
