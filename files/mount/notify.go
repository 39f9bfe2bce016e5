package mount

import (
	"context"

	"strake/files/coherence"
)

// startNotifying sends a notification in the background, and returns a channel that is closed when it
// completes.
func (f *fileSystem) startNotifying(notify func()) <-chan struct{} {
	done := make(chan struct{})
	f.background.Run(func() {
		defer close(done)
		notify()
	})
	return done
}

// notify sends a notification that the request depends on. If it does not complete, the request must fail.
func (f *fileSystem) notify(ctx context.Context, what waitGoal, id uint64, notify func()) error {
	done := f.startNotifying(notify)
	return f.waits.Require(ctx, what, id, func(ctx context.Context) error { return f.await(ctx, done) })
}

// dropPages makes the kernel drop pages that the request does not keep locked.
func (f *fileSystem) dropPages(ctx context.Context, id uint64, r coherence.Range) error {
	if r.Empty() {
		return nil
	}
	return f.notify(ctx, DroppingPages, id, func() { f.invalidate(id, r) })
}

func (f *fileSystem) invalidate(id uint64, r coherence.Range) {
	f.kernel.Invalidate(id, int64(r.From), int64(r.To-r.From))
}

// drainQueue waits until the mount has received the write-backs of the pages that were dropped so far.
func (f *fileSystem) drainQueue(id uint64) {
	if f.policy.Follows(coherence.DrainedQueue) {
		f.kernel.AwaitWriteBacks(id)
	}
}
