package kio

import (
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"testing"
	"testing/synctest"
	"time"
)

// drive is a backend that completes each operation as it is submitted.
type drive struct {
	event  chan struct{}
	queued atomic.Int32 // operations that the Queue's goroutine has submitted
	inline atomic.Int32 // and those that callers have
	takes  int          // how many operations an inline submission takes at most
	stall  chan struct{}

	mu       sync.Mutex
	prepared []slot
	done     []completion
}

func newDrive() (*drive, *Queue) {
	d := &drive{event: make(chan struct{}, 1), takes: maxInline}
	return d, newQueue(d, false)
}

func (d *drive) finish(slots []slot) int {
	d.mu.Lock()
	defer d.mu.Unlock()
	for _, s := range slots {
		d.done = append(d.done, completion{s, 1})
	}
	d.interrupt()
	return len(slots)
}

func (d *drive) submit(_ *[Depth]*Op, slots []slot) (int, syscall.Errno) {
	d.queued.Add(int32(len(slots)))
	return d.finish(slots), 0
}

func (d *drive) prepareInline(_ *[Depth]*Op, slots []slot) { d.prepared = slices.Clone(slots) }

func (d *drive) submitInline(n int) int {
	if d.stall != nil {
		<-d.stall
	}
	n = min(n, d.takes)
	d.inline.Add(int32(n))
	return d.finish(d.prepared[:n])
}

func (d *drive) reap(list []completion) []completion {
	d.mu.Lock()
	defer d.mu.Unlock()
	list, d.done = append(list, d.done...), nil
	return list
}

func (d *drive) wait() { <-d.event }

func (d *drive) interrupt() {
	select {
	case d.event <- struct{}{}:
	default:
	}
}

// read submits n operations, and checks that each completes once.
func read(t *testing.T, q *Queue, n int) {
	t.Helper()
	counts, ops := make([]int, n), make([]*Op, n)
	for i := range ops {
		ops[i] = &Op{Done: func(int, syscall.Errno) func() { counts[i]++; return nil }}
	}
	if !q.SubmitInline(func() { t.Error("the caller was replaced") }, ops...) {
		t.Error("the caller was not kept")
	}
	if synctest.Wait(); slices.Min(counts) != 1 || slices.Max(counts) != 1 || q.Load() != 0 {
		t.Errorf("the operations completed %v times, and the load is %d", counts, q.Load())
	}
}

// makeBusy reads until the next caller would submit.
func makeBusy(t *testing.T, q *Queue) {
	for range busyCalls {
		read(t, q, 1)
	}
}

// The bubbles also check that an idle Queue keeps no goroutine: one that is left is a deadlock.
func TestCallersSubmitOnlyToABusyQueue(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(3 * tick)
		d, q := newDrive()
		for range 20 {
			read(t, q, 1)
			time.Sleep(tick / 2)
		}
		if n := d.inline.Load(); n > 0 {
			t.Errorf("callers submitted %d rare reads", n)
		}
		time.Sleep(2 * tick)
		makeBusy(t, q)
		for range 100 {
			read(t, q, 2)
			time.Sleep(tick / 5)
		}
		if read(t, q, maxInline+1); d.inline.Load() != 200 {
			t.Errorf("callers submitted %d reads, want the 200 in short batches", d.inline.Load())
		}
	})
}

func TestTheQueueSubmitsWhatTheKernelDidNotTakeFromACaller(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(3 * tick)
		d, q := newDrive()
		makeBusy(t, q)
		d.takes = 2
		if read(t, q, 5); d.inline.Load() != 2 || d.queued.Load() != busyCalls+3 {
			t.Errorf("the caller submitted %d reads and the Queue %d", d.inline.Load(), d.queued.Load())
		}
	})
}

func TestACallerThatWaitsForTheDriveIsReplaced(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		defer time.Sleep(3 * tick)
		d, q := newDrive()
		makeBusy(t, q)
		d.stall = make(chan struct{})
		began, replaced, kept, done := time.Now(), make(chan struct{}), make(chan bool), make(chan struct{})
		op := &Op{Done: func(int, syscall.Errno) func() { close(done); return nil }}
		go func() { kept <- q.SubmitInline(func() { close(replaced) }, op) }()
		if <-replaced; time.Since(began) > 2*tick {
			t.Errorf("the caller was replaced after %v", time.Since(began))
		}
		time.Sleep(2 * stallPause)
		for range 3 * busyCalls { // none of these may wait too
			completed := make(chan struct{})
			q.SubmitInline(nil, &Op{Done: func(int, syscall.Errno) func() { close(completed); return nil }})
			<-completed
			synctest.Wait()
		}
		close(d.stall)
		if <-done; <-kept {
			t.Error("the caller was told to go on beside its replacement")
		}
	})
}
