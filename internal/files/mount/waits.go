package mount

import (
	"context"
	"log/slog"
	"math/bits"
	"sync"
	"time"

	"strake/internal/task"
)

// A notification can wait for a page that the request which sends it keeps locked. So the mount bounds
// its waits for the kernel, and goes on after one has expired. This file counts and logs those.

// expiry says what may be wrong after a wait has expired.
type expiry string

const (
	stalePages      expiry = "the kernel may keep old pages"
	staleSize       expiry = "the kernel may keep an old size"
	undoneWrite     expiry = "a mapped page may hide or undo a write"
	reorderedAppend expiry = "the pieces of an asynchronous append may be out of order"
	// lockedPage is routine: the page goes as soon as the write that has locked it returns.
	lockedPage expiry = "a page stays until its write has returned"
)

// waits counts the waits that have expired. It is safe for concurrent use.
type waits struct {
	rt  task.Runtime
	log *slog.Logger

	mu      sync.Mutex
	expired map[expiry]uint64 // guarded by mu
}

func newWaits(rt task.Runtime, log *slog.Logger) *waits {
	return &waits{rt: rt, log: log, expired: map[expiry]uint64{}}
}

// await waits until a channel is closed, for some time at most, or until ctx ends.
func (w *waits) await(ctx context.Context, done <-chan struct{}, limit time.Duration, effect expiry, inode uint64) {
	inTime := task.WaitFor(ctx, w.rt, done, limit)
	if !inTime {
		w.expire(effect, inode)
	}
}

// expire counts a wait that was given up. It logs the first with each effect, and then each time that
// their number has doubled.
func (w *waits) expire(effect expiry, inode uint64) {
	w.mu.Lock()
	w.expired[effect]++
	count := w.expired[effect]
	w.mu.Unlock()
	level := slog.LevelWarn
	if effect == lockedPage || bits.OnesCount64(count) > 1 {
		level = slog.LevelDebug
	}
	w.log.Log(context.Background(), level, "a wait for the kernel has expired", "effect", string(effect), "inode", inode, "count", count)
}
