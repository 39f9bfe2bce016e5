package rig

import (
	"runtime"
	"testing"
	"testing/synctest"
	"time"

	"strake/e2e/inprocess"
)

// The race tests rely on running with one processor.
func TestDialLeavesTheNumberOfThreadsAlone(t *testing.T) {
	want := runtime.GOMAXPROCS(0)
	synctest.Test(t, func(t *testing.T) {
		r := Start(t, Machines{Servers: 1}, inprocess.Options{})
		during := make(chan int, 1)
		time.AfterFunc(wireLatency, func() { during <- runtime.GOMAXPROCS(0) })
		r.Dial(r.AddNode())
		if got := <-during; got != want {
			t.Errorf("GOMAXPROCS was %d during a dial, want %d", got, want)
		}
	})
}
