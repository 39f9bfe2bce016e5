package mount

import (
	"context"
	"log/slog"
	"math/bits"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/task"
)

// This file bounds the waits of a mount for its notifications to the kernel.
//
// A request that needs a notification for correctness fails if the notification takes too long (Require). It continues
// without the notification only if no byte of the file depends on it (Prefer).

// kernelWaitLimit is the timeout that breaks a deadlock with the kernel. It is far longer than any delay of a busy
// machine.
const kernelWaitLimit = 30 * time.Second

// waitGoal is what the mount has asked the kernel to do.
type waitGoal string

// The goals.
const (
	DroppingPages waitGoal = "drop cached pages"
	RaisingSize   waitGoal = "raise the size"
	// This wait often expires, which is harmless: the page is dropped as soon as its write returns.
	DroppingLockedPage waitGoal = "drop the last page of a write"
)

// kernelWaits counts the waits that have expired. It is safe for concurrent use.
type kernelWaits struct {
	rt  task.Runtime
	log *slog.Logger

	mu      sync.Mutex
	expired map[waitGoal]uint64 // guarded by mu
}

// newKernelWaits returns kernelWaits that log the waits that time out.
func newKernelWaits(rt task.Runtime, log *slog.Logger) *kernelWaits {
	return &kernelWaits{rt: rt, log: log, expired: map[waitGoal]uint64{}}
}

// Require runs a wait, which fails after kernelWaitLimit.
func (w *kernelWaits) Require(ctx context.Context, what waitGoal, inode uint64, wait func(context.Context) error) error {
	limited, cancel := w.rt.WithTimeout(ctx, kernelWaitLimit)
	defer cancel()
	err := wait(limited)
	if err == nil || ctx.Err() != nil {
		return err
	}
	w.expire(what, inode)
	return errs.New(errs.Unavailable, "", "inode %d: the kernel did not %s within %v", inode, what, kernelWaitLimit).
		WithHint("check whether the machine is overloaded, and repeat the call")
}

// Prefer waits until done is closed, limit has passed, or ctx ends.
func (w *kernelWaits) Prefer(ctx context.Context, done <-chan struct{}, limit time.Duration, what waitGoal, inode uint64) {
	inTime := task.WaitFor(ctx, w.rt, done, limit)
	if !inTime {
		w.expire(what, inode)
	}
}

// expire counts a wait that timed out. For each goal it logs the first one, and then again each time the count doubles.
func (w *kernelWaits) expire(what waitGoal, inode uint64) {
	w.mu.Lock()
	w.expired[what]++
	count := w.expired[what]
	w.mu.Unlock()
	level := slog.LevelWarn
	if what == DroppingLockedPage || bits.OnesCount64(count) > 1 {
		level = slog.LevelDebug
	}
	w.log.Log(context.Background(), level, "a wait for the kernel has expired", "goal", string(what), "inode", inode, "count", count)
}
