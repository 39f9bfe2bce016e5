package node

import (
	"context"

	"strake/internal/errs"
)

// failures tracks the losses of a file's uncommitted changes.
//
// A loss has two steps. Whatever notices it calls fail, which only records it, because writes may still be in flight.
// The next holder of busy calls settle, which waits for those, returns the file to its last commit, and counts the loss.
// Each handle remembers the count at its open, so the handles that were open fail from then on, and later ones work.
type failures struct {
	unsettled error // the cause of a loss that has yet to be settled
	losses    int   // counts the losses that were settled
	lastLoss  error // the cause of the last of those
	// failedWriters counts the writers that were open at the last loss, and are not closed yet.
	failedWriters int
}

// fail records that uncommitted changes are lost. The caller holds mu.
func (f *file) fail(err error) {
	if f.unsettled == nil {
		f.unsettled = err
	}
}

// lose is fail for a caller that does not hold mu.
func (f *file) lose(err error) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.fail(err)
}

// failWriters makes the handles that are open for writing fail from now on. The caller holds mu.
func (f *file) failWriters(err error) {
	f.losses++
	f.lastLoss = err
	f.failedWriters = f.writers
}

// drain waits for the writes in flight, and returns the unsettled loss if there is one. The caller holds busy.
func (f *file) drain(ctx context.Context) error {
	for f.writesInFlight() {
		if err := f.fs.cfg.RT.Wait(ctx, f.drained); err != nil {
			return err
		}
	}
	// Only the holder of busy starts writes, so none is in flight from here on.
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	for _, e := range f.dropped {
		f.fs.abandon(e.volume, e.address, e.count)
	}
	f.dropped = nil
	for _, v := range f.wrote { // A volume that has stopped may have lost writes that it had acknowledged.
		if v.handle == nil { // An earlier process has written and flushed it.
			continue
		}
		if err := v.handle.Err(); err != nil {
			f.fail(errs.Wrap(err, "write inode %d", f.inode))
		}
	}
	return f.unsettled
}

func (f *file) writesInFlight() bool {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.inFlight > 0
}

func (f *file) hasUnsettledLoss() bool {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	return f.unsettled != nil
}

// settle is drain that handles a loss: it drops the changes since the last commit. It returns only the
// errors of ctx. The caller holds busy.
func (f *file) settle(ctx context.Context) error {
	err := f.drain(ctx)
	if !f.hasUnsettledLoss() || f.writesInFlight() {
		return err
	}
	f.discardBuffer()
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	f.fs.cfg.Log.Error("a file's uncommitted changes are lost", "inode", f.inode, "err", f.unsettled)
	f.failWriters(f.unsettled)
	f.unsettled = nil
	f.revert()
	return nil
}

// revert returns to the last commit, and gives up the dirty extents and the lock. No write may be in flight. The caller holds mu.
func (f *file) revert() {
	for _, e := range append(f.dropped, f.extents...) {
		if e.dirty {
			f.fs.abandon(e.volume, e.address, e.count)
		}
	}
	f.dropped = nil
	if f.changed {
		delete(f.fs.recent, f.inode) // An open must not return to the time before changes that others have seen.
	}
	f.clearChanges()
	f.extents = f.committed.extents
	f.attr.Size = f.committed.size
	f.attr.Blocks = f.committed.blocks
	f.committed.forked = false
	f.stale = true // The commit that failed may have reached the name server.
	f.locked = false
	f.removed = false
	f.renew()
}
