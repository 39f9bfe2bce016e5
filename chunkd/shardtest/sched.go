package shardtest

import (
	"context"
	"sync"

	"strake/chunkd/sched"
	"strake/internal/errs"
)

// Unlimited is a rate limiter that never waits.
func Unlimited(context.Context, int64) error { return nil }

// InOrder calls the functions one after another.
func InOrder(list []func()) {
	for _, f := range list {
		f()
	}
}

// Scheduler is a scheduler that runs every request immediately and records its tag.
type Scheduler struct {
	sched.Scheduler
	Bytes int

	mu     sync.Mutex
	Tags   []sched.Tag // guarded by mu
	Refuse int         // the number of the request to refuse, or 0 for none
}

func (t *Scheduler) Quantum(bool) int { return t.Bytes }

func (t *Scheduler) Do(_ context.Context, tag sched.Tag, fn func()) error {
	t.mu.Lock()
	t.Tags = append(t.Tags, tag)
	n := len(t.Tags)
	t.mu.Unlock()
	if n == t.Refuse {
		return errs.New(errs.Overloaded, "", "too many wait")
	}
	fn()
	return nil
}
