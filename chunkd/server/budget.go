package server

import (
	"context"

	"golang.org/x/sync/semaphore"

	"strake/internal/errs"
)

// budget bounds the memory, across all connections, of large payloads that have been read from a socket or a
// device and not yet stored or sent. It is safe for concurrent use.
type budget struct{ free *semaphore.Weighted }

func newBudget(n int64) *budget { return &budget{semaphore.NewWeighted(n)} }

// try takes n bytes if they are free.
func (b *budget) try(n int64) bool { return b.free.TryAcquire(n) }

// wait blocks until it can take n bytes, or returns Canceled when ctx ends. The caller must hold none of the
// budget. Otherwise two callers could deadlock, each waiting for the bytes that the other holds.
func (b *budget) wait(ctx context.Context, n int64) error {
	err := b.free.Acquire(ctx, n)
	return errs.As(err, errs.Canceled, "wait for memory")
}

func (b *budget) release(n int64) {
	if n > 0 {
		b.free.Release(n)
	}
}
