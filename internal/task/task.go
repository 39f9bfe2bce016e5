package task

import (
	"context"
	"math/rand/v2"
	"time"
)

// Runtime runs tasks and gives them a clock.
type Runtime interface {
	// Now returns the current time.
	Now() time.Time
	// LeaseNow returns the time on a clock that also runs while the machine is suspended. It measures leases, which
	// other machines see expire meanwhile. Its readings can be compared only with each other.
	LeaseNow() time.Time
	// Go starts f as a new task. It does not wait for f, so the caller may hold a mutex.
	Go(f func())
	// Wait receives from ch, or returns ctx.Err() if ctx ends first. A sender must close ch
	// or give it a buffer. A nil ch waits for ctx alone.
	Wait(ctx context.Context, ch <-chan struct{}) error
	// Sleep waits for d, or returns ctx.Err() if ctx ends first.
	Sleep(ctx context.Context, d time.Duration) error
	// WithTimeout is context.WithTimeout on the Runtime's clock.
	WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc)
	// Uint64 returns a random number. It is not for secrets.
	Uint64() uint64
}

// Real is the Runtime of production: goroutines and the system clock.
var Real Runtime = goroutines{}

type goroutines struct{}

func (goroutines) Now() time.Time { return time.Now() }
func (goroutines) Go(f func())    { go f() }
func (goroutines) Uint64() uint64 { return rand.Uint64() }

func (goroutines) LeaseNow() time.Time { return time.Now().Add(timeSuspended()) }

func (goroutines) Wait(ctx context.Context, ch <-chan struct{}) error {
	select {
	case <-ch:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (goroutines) Sleep(ctx context.Context, d time.Duration) error {
	t := time.NewTimer(d)
	defer t.Stop()
	select {
	case <-t.C:
		return nil
	case <-ctx.Done():
		return ctx.Err()
	}
}

func (goroutines) WithTimeout(ctx context.Context, d time.Duration) (context.Context, context.CancelFunc) {
	return context.WithTimeout(ctx, d)
}

// WaitFor is [Runtime.Wait] for at most d. It reports whether it received from ch.
func WaitFor(ctx context.Context, rt Runtime, ch <-chan struct{}, d time.Duration) bool {
	ctx, cancel := rt.WithTimeout(ctx, d)
	defer cancel()
	return rt.Wait(ctx, ch) == nil
}

// Notify wakes the task that waits for ch, which has a buffer of one. It never blocks.
func Notify(ch chan<- struct{}) {
	select {
	case ch <- struct{}{}:
	default:
	}
}

// Expired reports whether ctx has ended or its deadline has passed. A call that checks the deadline itself
// can fail before the context's timer fires, so ctx.Err() alone would blame the server for the caller's own
// deadline.
func Expired(ctx context.Context, rt Runtime) bool {
	deadline, ok := ctx.Deadline()
	return ctx.Err() != nil || ok && !rt.Now().Before(deadline)
}
