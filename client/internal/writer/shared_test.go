package writer

import (
	"runtime"
	"sync/atomic"
	"testing"
	"testing/synctest"

	"strake/internal/layout"
)

func TestLargeWritesLeaveAProcessorToSmallOnes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, all, end := NewShared(nil, nil, runtime.GOMAXPROCS(0)), runtime.GOMAXPROCS(0), make(chan struct{})
		defer close(end)
		var running atomic.Int32
		for range all + 1 {
			go b.limit(queueKey{}, smallJob+1, func() { running.Add(1); <-end })
		}
		synctest.Wait()
		if got := int(running.Load()); got != max(1, all-1) {
			t.Errorf("%d run on %d processors", got, all)
		}
		b.limit(queueKey{}, smallJob, func() {}) // if it waited, nothing would end it
	})
}

func TestAStripeIsSentBeforeMostOfWhatWaitsToBeCopied(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, end := NewShared(nil, nil, 2), make(chan struct{})
		go b.limit(queueKey{class: layout.ClassCheckpoint}, smallJob+1, func() { <-end })
		synctest.Wait()
		var copied atomic.Int32
		for range 8 {
			go func() { b.copy(0, make([]byte, 2*smallJob), make([]byte, 2*smallJob)); copied.Add(1) }()
		}
		synctest.Wait()
		sent := make(chan struct{})
		defer close(sent)
		go b.limit(queueKey{}, smallJob+1, func() { <-sent })
		synctest.Wait()
		close(end)
		if synctest.Wait(); copied.Load() != 1 {
			t.Errorf("%d writes were copied first", copied.Load())
		}
	})
}

func TestAStripeDoesNotWaitForTheBacklogOfAnotherClass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		b, end := NewShared(nil, nil, 2), make(chan struct{})
		var encoded atomic.Int32
		for range 32 {
			go b.limit(queueKey{class: layout.ClassCheckpoint}, smallJob+1, func() { <-end; encoded.Add(1) })
		}
		synctest.Wait()
		ahead := make(chan int32)
		go b.limit(queueKey{class: layout.ClassInference}, smallJob+1, func() { ahead <- encoded.Load() })
		synctest.Wait()
		close(end)
		if n := <-ahead; n != 1 {
			t.Errorf("%d stripes of the checkpoint were encoded first, want only the one that had begun", n)
		}
	})
}
