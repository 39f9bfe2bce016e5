package openfile

import (
	"cmp"
	"context"

	"strake/internal/errs"
)

// failures tracks the losses of a file's uncommitted changes. Most faults cause no loss: see
// interruption.go.
//
// A loss has two steps. Whatever notices it calls fail, which only records it, because writes may still be in flight.
// The next holder of busy calls settle, which waits for those writes, returns the file to its last commit,
// and counts the loss. Each handle remembers the count at its open, so the handles that were open fail from
// then on, and later ones work.
type failures struct {
	unsettled error // the cause of a loss that has yet to be settled
	losses    int   // counts the losses that were settled
	lastLoss  error // the cause of the last settled loss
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
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.fail(err)
}

// failWriters makes the handles that are open for writing fail from now on. The caller holds mu.
func (f *file) failWriters(err error) {
	f.losses++
	f.lastLoss = err
	f.failedWriters = f.writers
}

// drain waits for the writes in flight, and returns the cause of an unsettled loss or of an
// interruption. The caller holds busy.
func (f *file) drain(ctx context.Context) error {
	for f.writesInFlight() {
		if err := f.table.RT.Wait(ctx, f.drained); err != nil {
			return err
		}
	}
	// Only the holder of busy starts writes, so none is in flight from here on.
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.abandonDropped()
	f.checkVolumes()
	return cmp.Or(f.unsettled, f.interrupted)
}

// abandonDropped frees the blocks of the dropped extents. No write may be in flight. The caller holds mu.
func (f *file) abandonDropped() {
	for _, e := range f.dropped {
		f.table.Volumes.Abandon(e.Volume, e.Address, e.Count)
	}
	f.dropped = nil
}

// checkVolumes interrupts the file if one of its volumes has stopped, because the volume may have lost
// writes that it had acknowledged. The caller holds mu.
func (f *file) checkVolumes() {
	for _, v := range f.wrote {
		if v.Handle() == nil { // An earlier process has written and flushed it.
			continue
		}
		if err := v.Handle().Err(); err != nil {
			f.interrupt(errs.Wrap(err, "write inode %d", f.inode))
		}
	}
}

func (f *file) writesInFlight() bool {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	return f.inFlight > 0
}

// settle calls drain, and then cleans up after any loss or interruption. After a loss, it drops the changes
// since the last commit, and after an interruption only their blocks. It returns only the errors of ctx.
// The caller holds busy.
func (f *file) settle(ctx context.Context) error {
	if err := f.drain(ctx); err == nil || f.writesInFlight() {
		return err
	}
	switch f.currentState() {
	case failed:
		f.discardChanges()
	case undecided, interrupted:
		f.discardBlocks()
	}
	return nil
}

// discardChanges settles a loss. No write may be in flight. The caller holds busy.
func (f *file) discardChanges() {
	f.buffer.Discard()
	defer f.saveLog()
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.table.Log.Error("a file's uncommitted changes are lost", "inode", f.inode, "name", f.name, "uid", f.attr.UID, "err", f.unsettled)
	f.failWriters(f.unsettled)
	f.unsettled = nil
	f.revert()
	if f.log != nil {
		f.log.Drop()
	}
}

// discardBlocks leaves the changes only in the log. No write may be in flight. The caller holds busy.
func (f *file) discardBlocks() {
	f.buffer.Discard()
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.unmapDirty()
	f.abandonDropped()
	f.releaseVolumes()
}

// unmapDirty returns to the extents of the last commit. The caller holds mu.
func (f *file) unmapDirty() {
	for _, e := range f.extents {
		if e.Dirty {
			f.dropped = append(f.dropped, e)
		}
	}
	f.extents = f.committed.extents
	f.committed.forked = false
}

// revert rolls the file back to its last commit, and releases the dirty extents and the lock. No write may
// be in flight. The caller holds mu.
func (f *file) revert() {
	f.unmapDirty()
	f.abandonDropped()
	if f.changed {
		delete(f.table.recent, f.inode) // An open must not use a lookup that predates changes that others have seen.
	}
	f.clearChanges()
	f.attr.Size = f.committed.size
	f.attr.Blocks = f.committed.blocks
	f.stale = true // The commit that failed may have reached the name server.
	f.writeAccess = noAccess
	f.bumpGeneration()
}
