package kernelwait

import (
	"context"
	"log/slog"
	"math/bits"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/task"
)

// Limit is the timeout that breaks a deadlock with the kernel. It is far longer than any delay of a busy
// machine.
const Limit = 30 * time.Second

// Goal is what the mount has asked the kernel to do.
type Goal string

// The goals.
const (
	DroppingPages Goal = "drop cached pages"
	RaisingSize   Goal = "raise the size"
	// This wait often expires, which is harmless: the page is dropped as soon as its write returns.
	DroppingLockedPage Goal = "drop the last page of a write"
)

// Waits counts the waits that have expired. It is safe for concurrent use.
type Waits struct {
	rt  task.Runtime
	log *slog.Logger

	mu      sync.Mutex
	expired map[Goal]uint64 // guarded by mu
}

// New returns a Waits that logs the waits that time out.
func New(rt task.Runtime, log *slog.Logger) *Waits {
	return &Waits{rt: rt, log: log, expired: map[Goal]uint64{}}
}

// Require runs a wait, which fails after Limit.
func (w *Waits) Require(ctx context.Context, what Goal, inode uint64, wait func(context.Context) error) error {
	limited, cancel := w.rt.WithTimeout(ctx, Limit)
	defer cancel()
	err := wait(limited)
	if err == nil || ctx.Err() != nil {
		return err
	}
	w.expire(what, inode)
	return errs.New(errs.Unavailable, "", "inode %d: the kernel did not %s within %v", inode, what, Limit).
		WithHint("check whether the machine is overloaded, and repeat the call")
}

// Prefer waits until done is closed, limit has passed, or ctx ends.
func (w *Waits) Prefer(ctx context.Context, done <-chan struct{}, limit time.Duration, what Goal, inode uint64) {
	inTime := task.WaitFor(ctx, w.rt, done, limit)
	if !inTime {
		w.expire(what, inode)
	}
}

// expire counts a wait that timed out. For each goal it logs the first one, and then again each time the count doubles.
func (w *Waits) expire(what Goal, inode uint64) {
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
