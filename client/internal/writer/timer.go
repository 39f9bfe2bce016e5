package writer

import (
	"context"
	"sync"
	"time"

	"strake/internal/task"
)

// timer runs a function in a task of its own, at the earliest time that was requested.
type timer struct {
	rt    task.Runtime
	wake  chan struct{}
	done  chan struct{}
	clock *time.Timer // reused by sleep on task.Real

	mu      sync.Mutex
	at      time.Time // guarded by mu; zero means no request
	stopped bool      // guarded by mu
}

func startTimer(rt task.Runtime, fire func()) *timer {
	t := &timer{rt: rt, wake: make(chan struct{}, 1), done: make(chan struct{})}
	rt.Go(func() { t.run(fire) })
	return t
}

// wakeAt requests a run. If there are several requests, the earliest wins.
func (t *timer) wakeAt(at time.Time) {
	t.mu.Lock()
	sooner := t.at.IsZero() || at.Before(t.at)
	if sooner {
		t.at = at
	}
	t.mu.Unlock()
	if sooner {
		task.Notify(t.wake)
	}
}

func (t *timer) run(fire func()) {
	defer close(t.done)
	for {
		t.mu.Lock()
		select {
		case <-t.wake: // the request is read below
		default:
		}
		idle, wait, stopped := t.at.IsZero(), t.at.Sub(t.rt.Now()), t.stopped
		if wait <= 0 {
			t.at = time.Time{}
		}
		t.mu.Unlock()
		switch {
		case stopped:
			return
		case idle:
			_ = t.rt.Wait(context.Background(), t.wake) // the context never ends
		case wait > 0:
			t.sleep(wait)
		default:
			fire()
		}
	}
}

// sleep waits for d or for a new request. In production it reuses one time.Timer, because a
// busy writer gets here about once a millisecond.
func (t *timer) sleep(d time.Duration) {
	if t.rt != task.Real {
		task.WaitFor(context.Background(), t.rt, t.wake, d)
		return
	}
	if t.clock == nil {
		t.clock = time.NewTimer(d)
	}
	t.clock.Reset(d)
	select {
	case <-t.wake:
	case <-t.clock.C:
	}
}

// stop ends the task and waits for it.
func (t *timer) stop() {
	t.mu.Lock()
	t.stopped = true
	t.mu.Unlock()
	task.Notify(t.wake)
	_ = t.rt.Wait(context.Background(), t.done) // the context never ends
}
