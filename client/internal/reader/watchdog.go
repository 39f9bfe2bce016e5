package reader

import (
	"context"
	"math"
	"sync"
	"time"

	"strake/internal/task"
)

const (
	// watchdogTick is the resolution with which a request is found to be late.
	watchdogTick = 2 * time.Millisecond
	// watchdogLinger is how many ticks without a read pass before the watchdog goes to sleep.
	watchdogLinger = 500
)

// watchdog wakes a read when one of its calls is late, or when its context ends while it reads
// a connection. A timer per read would cost more than the rest of a small read, because
// setting one makes the Go runtime wake a thread. So one task checks all reads every
// watchdogTick, and sleeps while there are none.
type watchdog struct {
	rt     task.Runtime
	began  time.Time
	tasks  task.Scope
	cancel context.CancelFunc
	wake   chan struct{} // buffer of one

	mu     sync.Mutex
	reads  []*fetcher             // guarded by mu
	counts [math.MaxUint8 + 1]int // guarded by mu: reads by class
	asleep bool                   // guarded by mu
}

func (w *watchdog) start(rt task.Runtime) {
	ctx, cancel := context.WithCancel(context.Background())
	w.rt, w.tasks.RT, w.began, w.cancel, w.wake, w.asleep = rt, rt, rt.Now(), cancel, make(chan struct{}, 1), true
	linger := watchdogLinger
	if rt != task.Real { // a simulated wake-up is cheaper than a tick
		linger = 0
	}
	w.tasks.Go(func() {
		for rt.Wait(ctx, w.wake) == nil {
			for idle := 0; rt.Sleep(ctx, watchdogTick) == nil && w.check(&idle, linger); {
			}
		}
	})
}

// stop ends the task and waits for it.
func (w *watchdog) stop() {
	w.cancel()
	w.tasks.Close()
}

// at converts a time to the form of fetcher.lateAt.
func (w *watchdog) at(t time.Time) int64 { return max(int64(t.Sub(w.began)), 1) }

// add registers a read, and returns how many of its class are in progress.
func (w *watchdog) add(f *fetcher) int {
	w.mu.Lock()
	defer w.mu.Unlock()
	f.index = len(w.reads)
	w.reads = append(w.reads, f)
	if w.asleep {
		w.asleep = false
		task.Notify(w.wake)
	}
	w.counts[f.class]++
	return w.counts[f.class]
}

func (w *watchdog) remove(f *fetcher) {
	w.mu.Lock()
	defer w.mu.Unlock()
	last := len(w.reads) - 1
	w.reads[f.index] = w.reads[last]
	w.reads[f.index].index = f.index
	w.reads[last] = nil
	w.reads = w.reads[:last]
	w.counts[f.class]--
}

// check interrupts the reads that have a late call or whose context has ended. It counts
// the idle ticks, and returns false when the watchdog goes to sleep.
func (w *watchdog) check(idle *int, linger int) (awake bool) {
	w.mu.Lock()
	defer w.mu.Unlock()
	now := w.at(w.rt.Now())
	*idle++
	for _, f := range w.reads {
		*idle = 0
		if at := f.lateAt.Load(); at != 0 && at <= now {
			f.lateAt.Store(0)
			f.late.Store(true)
			f.interrupt()
		}
		select {
		case <-f.end:
			f.interrupt()
		default:
		}
	}
	w.asleep = *idle > linger
	return !w.asleep
}
