// Package iotimeout is the timeout of a request to a drive, a disk or a mount. It works like context.WithTimeout, but its
// clock stops during waits that are not failures: while the request waits for the volume's own rate limit, and while the
// process itself does not run, as after SIGSTOP or in a frozen container or machine.
//
// The context's Deadline therefore moves: it is when the context ends if there is no further pause. Work that runs during
// a pause must not derive its own timeout from it, because context.WithTimeout sets no timer for a later deadline.
package iotimeout

import (
	"context"
	"sync"
	"time"
)

// The timer runs in steps, and the time by which a step is late does not count. A freeze of the process
// therefore costs at most one step: a tenth of the timeout, within these bounds.
const (
	steps   = 10
	minStep = 10 * time.Millisecond
	maxStep = time.Second
)

type key struct{}

type timeout struct {
	context.Context // the parent
	ended           context.Context
	cancel          context.CancelCauseFunc
	step            time.Duration

	mu     sync.Mutex // guards all below
	timer  *time.Timer
	end    time.Time // the deadline, not yet extended by the current pause
	due    time.Time // when the timer should fire
	pauses int
	since  time.Time // when the current pause began
}

// With returns a context that ends with context.DeadlineExceeded after d, not counting pauses.
func With(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ended, cancel := context.WithCancelCause(parent)
	now := time.Now()
	t := &timeout{Context: parent, ended: ended, cancel: cancel, step: min(max(d/steps, minStep), maxStep), end: now.Add(d)}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.timer = time.AfterFunc(t.nextStep(now), t.tick)
	return t, func() {
		cancel(nil)
		t.timer.Stop()
	}
}

// nextStep begins a step, and returns its length. The caller holds mu.
func (t *timeout) nextStep(now time.Time) time.Duration {
	length := min(t.step, t.end.Sub(now))
	t.due = now.Add(length)
	return length
}

// skipFreeze moves the end by the time that the timer is overdue. The caller holds mu.
func (t *timeout) skipFreeze(now time.Time) {
	if t.pauses == 0 && now.After(t.due) && t.due.Before(t.end) && t.ended.Err() == nil {
		t.end = t.end.Add(now.Sub(t.due))
		t.due = now
	}
}

func (t *timeout) tick() {
	t.mu.Lock()
	defer t.mu.Unlock()
	if t.pauses > 0 || t.ended.Err() != nil {
		return
	}
	now := time.Now()
	t.skipFreeze(now)
	if now.Before(t.end) {
		t.timer.Reset(t.nextStep(now))
	} else {
		t.cancel(context.DeadlineExceeded)
	}
}

// Share returns a context like ctx whose pauses stop the clock of timed.
func Share(ctx, timed context.Context) context.Context {
	return context.WithValue(ctx, key{}, timed.Value(key{}))
}

// Has reports whether ctx derives from With.
func Has(ctx context.Context) bool { return ctx.Value(key{}) != nil }

// Pause stops the clock of ctx, if it has one, until resume is called. Pauses may overlap. If the last one ends
// with counts set, their time is charged after all. A caller sets counts if it was waiting for other work
// that has itself timed out.
func Pause(ctx context.Context) (resume func(counts bool)) {
	t, ok := ctx.Value(key{}).(*timeout)
	if !ok {
		return func(bool) {}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipFreeze(time.Now())
	t.pauses++
	if t.pauses == 1 {
		t.since = time.Now()
		t.timer.Stop()
	}
	return t.resume
}

func (t *timeout) resume(counts bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.pauses--
	if t.pauses > 0 || t.ended.Err() != nil {
		return
	}
	if !counts {
		t.end = t.end.Add(time.Since(t.since))
	}
	t.timer.Reset(t.nextStep(time.Now()))
}

func (t *timeout) Deadline() (time.Time, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.skipFreeze(time.Now()) // After a freeze, the caller may run before the timer does.
	end := t.end
	if t.pauses > 0 {
		end = end.Add(time.Since(t.since))
	}
	if outer, ok := t.Context.Deadline(); ok && outer.Before(end) {
		return outer, true
	}
	return end, true
}

func (t *timeout) Done() <-chan struct{} { return t.ended.Done() }

func (t *timeout) Err() error {
	err := t.ended.Err()
	if err != nil && context.Cause(t.ended) == context.DeadlineExceeded {
		return context.DeadlineExceeded
	}
	return err
}

// Value hides t.ended, whose error derived contexts would otherwise take for their own.
func (t *timeout) Value(k any) any {
	if k == (key{}) {
		return t
	}
	return t.Context.Value(k)
}

// AfterFunc saves each derived context a goroutine.
func (t *timeout) AfterFunc(f func()) (stop func() bool) { return context.AfterFunc(t.ended, f) }
