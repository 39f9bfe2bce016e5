// Package iotimeout is the timeout of a disk's or a mount's request. It works like context.WithTimeout, but its
// clock stops while the request waits for the volume's own rate limit, because such a wait is no failure.
//
// The context's Deadline therefore moves: it is when the context ends if there is no further pause. Work that runs during
// a pause must not derive its own timeout from it, because context.WithTimeout sets no timer for a later deadline.
package iotimeout

import (
	"context"
	"sync"
	"time"
)

type key struct{}

type timeout struct {
	context.Context // the parent
	ended           context.Context

	mu     sync.Mutex // guards all below
	timer  *time.Timer
	end    time.Time // without the current pause
	pauses int
	since  time.Time // when the current pause began
}

// With returns a context that ends with context.DeadlineExceeded after d, not counting pauses.
func With(parent context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	ended, cancel := context.WithCancelCause(parent)
	t := &timeout{Context: parent, ended: ended, end: time.Now().Add(d)}
	t.timer = time.AfterFunc(d, func() { cancel(context.DeadlineExceeded) })
	return t, func() {
		cancel(nil)
		t.timer.Stop()
	}
}

// Share returns a context like ctx whose pauses stop the clock of timed.
func Share(ctx, timed context.Context) context.Context {
	return context.WithValue(ctx, key{}, timed.Value(key{}))
}

// Has reports whether ctx derives from With.
func Has(ctx context.Context) bool { return ctx.Value(key{}) != nil }

// Pause stops the clock of ctx, if it has one, until resume is called. Pauses may overlap. If the last one ends
// with counts set, their time is charged after all. That is for a wait for other work that has timed out itself.
func Pause(ctx context.Context) (resume func(counts bool)) {
	t, ok := ctx.Value(key{}).(*timeout)
	if !ok {
		return func(bool) {}
	}
	t.mu.Lock()
	defer t.mu.Unlock()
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
	t.timer.Reset(time.Until(t.end))
}

func (t *timeout) Deadline() (time.Time, bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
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
