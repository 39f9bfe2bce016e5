package task_test

import (
	"context"
	"errors"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/task"
	"strake/internal/task/fiber"
)

// loop is the smallest event loop that can drive fibers.
type loop struct {
	now    time.Duration
	events []event // by time
}

type event struct {
	at  time.Duration
	run func()
}

func (l *loop) Now() time.Duration { return l.now }
func (l *loop) Draw() uint64       { return 4 }
func (l *loop) After(d time.Duration, f func()) {
	l.events = append(l.events, event{l.now + d, f})
	slices.SortStableFunc(l.events, func(a, b event) int { return int(a.at - b.at) })
}

// onBoth runs a test on goroutines and on fibers, which must behave alike.
func onBoth(t *testing.T, test func(*testing.T, task.Runtime)) {
	t.Run("goroutines", func(t *testing.T) { synctest.Test(t, func(t *testing.T) { test(t, task.Real) }) })
	t.Run("fibers", func(t *testing.T) {
		l, pool, finished := &loop{}, &fiber.Pool{}, false
		defer pool.Close()
		rt := fiber.New(l, pool)
		rt.Go(func() { test(t, rt); finished = true })
		for len(l.events) > 0 {
			e := l.events[0]
			l.now, l.events = e.at, l.events[1:]
			e.run()
		}
		if !finished {
			t.Error("the test is blocked for ever")
		}
	})
}

var errFailed = errors.New("failed")

func TestATimeoutEndsASleepAndAWait(t *testing.T) {
	onBoth(t, func(t *testing.T, rt task.Runtime) {
		start := rt.Now()
		outer, cancel := rt.WithTimeout(t.Context(), time.Second)
		defer cancel()
		inner, cancel := rt.WithTimeout(outer, time.Minute)
		defer cancel()
		if err := rt.Sleep(inner, time.Hour); err != context.DeadlineExceeded {
			t.Errorf("Sleep: %v", err)
		}
		ch := make(chan struct{}, 1)
		if task.WaitFor(t.Context(), rt, ch, time.Second) {
			t.Error("received from an empty channel")
		}
		rt.Go(func() { task.Notify(ch) })
		if !task.WaitFor(t.Context(), rt, ch, time.Second) || rt.Now().Sub(start) != 2*time.Second {
			t.Errorf("not notified, or %v passed instead of 2s", rt.Now().Sub(start))
		}
	})
}

func TestAFailureCancelsItsGroup(t *testing.T) {
	onBoth(t, func(t *testing.T, rt task.Runtime) {
		g, ctx := task.WithGroup(t.Context(), rt)
		g.Go(func() error { return rt.Wait(ctx, nil) })
		g.Go(func() error { return errFailed })
		if err := g.Wait(); err != errFailed {
			t.Errorf("got %v, want the first error", err)
		}
	})
}

func TestASemaphoreLimitsTasksAndResultsComeInOrderOfCompletion(t *testing.T) {
	onBoth(t, func(t *testing.T, rt task.Runtime) {
		slots, results := task.NewSemaphore(rt, 2), task.NewResults[time.Duration](rt, 3)
		for _, d := range []time.Duration{4, 3, 2} {
			_ = slots.Acquire(t.Context())
			results.Go(func() time.Duration {
				defer slots.Release()
				_ = rt.Sleep(t.Context(), d)
				return d
			})
		}
		for _, want := range []time.Duration{3, 4, 2} {
			if got, err := results.Next(t.Context()); got != want || err != nil {
				t.Errorf("got %v, %v, want %v", got, err, want)
			}
		}
	})
}

func TestRetryBacksOffWithinItsLimits(t *testing.T) {
	onBoth(t, func(t *testing.T, rt task.Runtime) {
		for b, want := range map[task.Backoff][]time.Duration{
			{First: 1, Tries: 4}:           {0, 1, 3, 7},
			{First: 1, Max: 2, Timeout: 6}: {0, 1, 3, 5, 7},
			{First: 60}:                    {0, 60}, // until the context ends
		} {
			ctx, cancel := rt.WithTimeout(t.Context(), 100)
			start, got := rt.Now(), []time.Duration(nil)
			err := b.Retry(ctx, rt, func() (bool, error) {
				got = append(got, rt.Now().Sub(start))
				return true, errFailed
			})
			if cancel(); err != errFailed || !slices.Equal(got, want) {
				t.Errorf("%+v: %v after attempts at %v, want %v", b, err, got, want)
			}
		}
	})
}
