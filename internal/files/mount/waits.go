package mount

import (
	"context"
	"log/slog"
	"math/bits"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/files/coherence"
	"strake/internal/task"
)

// A request that needs a notification to keep its promise fails if that takes too long (require).
// It goes on without the notification only if no byte of the file depends on that (prefer).

// kernelWait ends a deadlock with the kernel. It is far longer than any delay of a busy machine.
const kernelWait = 30 * time.Second

// goal is what the mount has asked the kernel to do.
type goal string

const (
	droppingPages goal = "drop cached pages"
	raisingSize   goal = "raise the size"
	// It is routine for this wait to expire: the page goes as soon as its write returns.
	droppingLockedPage goal = "drop the last page of a write"
)

// waits counts the waits that have expired. It is safe for concurrent use.
type waits struct {
	rt  task.Runtime
	log *slog.Logger

	mu      sync.Mutex
	expired map[goal]uint64 // guarded by mu
}

func newWaits(rt task.Runtime, log *slog.Logger) *waits {
	return &waits{rt: rt, log: log, expired: map[goal]uint64{}}
}

// require runs a wait, which fails after kernelWait.
func (w *waits) require(ctx context.Context, what goal, inode uint64, wait func(context.Context) error) error {
	limited, cancel := w.rt.WithTimeout(ctx, kernelWait)
	defer cancel()
	err := wait(limited)
	if err == nil || ctx.Err() != nil {
		return err
	}
	w.expire(what, inode)
	return errs.New(errs.Unavailable, "", "inode %d: the kernel did not %s within %v", inode, what, kernelWait).
		WithHint("check whether the machine is overloaded, and repeat the call")
}

// prefer waits until a channel is closed, for some time at most, or until ctx ends.
func (w *waits) prefer(ctx context.Context, done <-chan struct{}, limit time.Duration, what goal, inode uint64) {
	inTime := task.WaitFor(ctx, w.rt, done, limit)
	if !inTime {
		w.expire(what, inode)
	}
}

// expire counts a wait that was given up. It logs the first with each goal, and then each time that
// their number has doubled.
func (w *waits) expire(what goal, inode uint64) {
	w.mu.Lock()
	w.expired[what]++
	count := w.expired[what]
	w.mu.Unlock()
	level := slog.LevelWarn
	if what == droppingLockedPage || bits.OnesCount64(count) > 1 {
		level = slog.LevelDebug
	}
	w.log.Log(context.Background(), level, "a wait for the kernel has expired", "goal", string(what), "inode", inode, "count", count)
}

// startNotifying makes a notification in the background, and returns a channel that is closed after
// it.
func (f *fileSystem) startNotifying(notify func()) <-chan struct{} {
	done := make(chan struct{})
	f.background.Run(func() {
		defer close(done)
		notify()
	})
	return done
}

// notify makes a notification, without which the request must fail.
func (f *fileSystem) notify(ctx context.Context, what goal, id uint64, notify func()) error {
	done := f.startNotifying(notify)
	return f.waits.require(ctx, what, id, func(ctx context.Context) error { return f.await(ctx, done) })
}

// dropPages has the kernel drop pages that the request does not keep locked.
func (f *fileSystem) dropPages(ctx context.Context, id uint64, r coherence.Range) error {
	if r.Empty() {
		return nil
	}
	return f.notify(ctx, droppingPages, id, func() { f.invalidate(id, r) })
}

func (f *fileSystem) invalidate(id uint64, r coherence.Range) {
	f.kernel.Invalidate(id, int64(r.From), int64(r.To-r.From))
}

// drainQueue waits until the mount has the write-backs of the pages that were dropped so far.
func (f *fileSystem) drainQueue(id uint64) {
	if f.policy.Follows(coherence.DrainedQueue) {
		f.kernel.AwaitWriteBacks(id)
	}
}
