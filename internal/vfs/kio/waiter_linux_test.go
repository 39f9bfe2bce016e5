package kio

import (
	"testing"

	"strake/internal/skiptest"
)

// The write that was woken to reap may be one that the kernel then refuses.
func TestWhoeverLeavesWithoutAReaperWakesAnother(t *testing.T) {
	a := &Waiter{}
	a.once.Do(a.start)
	refused, waiting := a.take(), a.take()
	if waiting == nil {
		skiptest.Missing(t, "the kernel has no queue for asynchronous writes")
	}
	a.put(refused)
	if len(waiting.wake) == 0 {
		t.Error("a write is left that nobody reaps")
	}
}
