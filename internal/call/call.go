package call

import (
	"context"
	"io"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/qos"
)

// Counter counts one tenant's calls in one class. A nil Counter counts nothing.
type Counter struct {
	objective    qos.SLO
	timely, late atomic.Uint64
}

// Start begins to time a volume's operation. If the operation is part of a front end's call, that call
// is counted instead, and the Timer does nothing.
func (c *Counter) Start(ctx context.Context) Timer {
	if c == nil || c.Claim(ctx) {
		return Timer{}
	}
	return Timer{c, time.Now()}
}

// Claim makes c the Counter of the front end's call in ctx. It reports whether it did.
func (c *Counter) Claim(ctx context.Context) bool {
	if c == nil {
		return false
	}
	outer := callOf(ctx)
	if outer != nil {
		outer.counter.Store(c)
	}
	return outer != nil
}

// Timer times one call. The zero value does nothing.
type Timer struct {
	counter *Counter
	began   time.Time
}

// Stop counts a call for n bytes, if the objective covers that size. A failure of the cell counts as late, as it
// does at a chunk server. A call that its caller canceled, or that failed by the caller's fault, counts
// only if it was late by then.
func (t Timer) Stop(n int, err error) {
	c := t.counter
	if c == nil || c.objective.Bytes > 0 && int64(n) > c.objective.Bytes {
		return
	}
	switch {
	case time.Since(t.began) > c.objective.P99:
		c.late.Add(1)
	case err == nil || err == io.EOF:
		c.timely.Add(1)
	case isCellFailure(err):
		c.late.Add(1)
	}
}

func isCellFailure(err error) bool {
	switch errs.KindOf(err) {
	case errs.Deadline, errs.Overloaded, errs.Unavailable, errs.NoSpace, errs.Corrupt, errs.Internal:
		return true
	}
	return false
}

// call is the context of a front end's request. Its Value method returns the call itself, which saves
// the allocation of context.WithValue.
type call struct {
	context.Context
	began     time.Time
	counter   atomic.Pointer[Counter]
	throttled atomic.Bool
	crowded   atomic.Bool
}

type callKey struct{}

// Value implements context.Context.
func (c *call) Value(key any) any {
	if key == (callKey{}) {
		return c
	}
	return c.Context.Value(key)
}

func callOf(ctx context.Context) *call {
	c, _ := ctx.Value(callKey{}).(*call)
	return c
}

// Begin returns the context for a request that a front end received at the given time. Without a call of End,
// neither the request nor the I/O that it causes is counted.
func Begin(ctx context.Context, received time.Time) context.Context {
	return &call{Context: ctx, began: received}
}

// End counts the request of ctx, which was for n bytes, if a Counter has claimed it.
func End(ctx context.Context, n int, err error) {
	if c := callOf(ctx); c != nil {
		Timer{c.counter.Load(), c.began}.Stop(n, err)
	}
}

// CounterOf returns the Counter that has claimed the request of ctx, or nil.
func CounterOf(ctx context.Context) *Counter {
	if c := callOf(ctx); c != nil {
		return c.counter.Load()
	}
	return nil
}

// NoteThrottled records that a server has throttled a read for the request of ctx, in a class that has a
// ceiling.
func NoteThrottled(ctx context.Context) {
	if c := callOf(ctx); c != nil {
		c.throttled.Store(true)
	}
}

// WasThrottled reports whether NoteThrottled was called for the request of ctx.
func WasThrottled(ctx context.Context) bool {
	c := callOf(ctx)
	return c != nil && c.throttled.Load()
}

// NoteCrowded records that a server has reported overcrowding (transport.Backlog.Crowded) in its reply to a
// read for the request of ctx.
func NoteCrowded(ctx context.Context) {
	if c := callOf(ctx); c != nil {
		c.crowded.Store(true)
	}
}

// WasCrowded reports whether NoteCrowded was called for the request of ctx.
func WasCrowded(ctx context.Context) bool {
	c := callOf(ctx)
	return c != nil && c.crowded.Load()
}
