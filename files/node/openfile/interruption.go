package openfile

import (
	"cmp"
	"context"
	"slices"
	"syscall"

	"strake/files"
	"strake/files/node/advisory"
	"strake/files/node/attrs"
	"strake/files/node/blockmap"
	"strake/files/node/connection"
	"strake/files/node/writebuf"
	"strake/files/redo"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/plantedbug"
	"strake/proto/filespb"
)

// A file is interrupted when its uncommitted blocks or its write lock are gone, for whatever reason,
// and its redo log is complete. Its content is then its last commit with the log applied on top, and
// further changes go only into the log. The next commit writes all of them again (invariant F12 of package
// files).
//
// Before an interrupted file is used, the node regains its write lock, and learns what has happened
// meanwhile. Until then, the file is in the state undecided (state.go). The changes are lost only if they
// conflict with other nodes' changes, or if their program has lost a lock.

// interruption is guarded by Table.mu.
type interruption struct {
	interrupted error // the cause, or nil if the file is not interrupted
	// lostLockOwners are the programs that have lost an exclusive lock, and have yet to be compared with
	// the threads in the log.
	lostLockOwners []advisory.Program
	// attempted has the extents of the last commit that has returned an error.
	attempted blockmap.Map
}

func errConflict() error {
	return errs.New(errs.LeaseLost, "", "another node has changed the file while this one could not commit its own changes").
		WithHint("open the file again")
}

// interrupt records that the file's uncommitted blocks cannot be committed. The caller holds mu.
func (f *file) interrupt(cause error) {
	if !f.canRedo() || f.table.Conn.Gone() {
		f.fail(cause)
		return
	}
	f.interrupted = cmp.Or(f.interrupted, cause)
	if !f.locked() {
		f.lostLockOwners = append(f.lostLockOwners, f.table.lostLockHolders...)
	}
}

func (f *file) isInterrupted() bool {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	return f.interrupted != nil
}

// isRefusal reports whether an error is for lack of space.
func isRefusal(err error) bool { return err == syscall.ENOSPC || errs.KindOf(err) == errs.NoSpace }

// buffered runs a step that uses the buffer and the data volumes, unless the file is already interrupted.
// If it was, or if the step interrupts it, logOnly is true and the caller must use only the log. The caller
// holds busy.
func (f *file) buffered(ctx context.Context, step func() error) (logOnly bool, err error) {
	if f.isInterrupted() {
		return true, nil
	}
	err = step()
	if err == nil || ctx.Err() != nil || !f.canRedo() {
		return false, err
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.checkVolumes()
	if !files.Damaged(err) && err != syscall.ESTALE { // A commit could not read those blocks either.
		f.interrupt(err)
	}
	if !f.state().livesInLog() {
		return false, err
	}
	return true, nil
}

// needsDecision reports whether the file was interrupted, and is now undecided or failed, so that its log
// cannot be used.
func (f *file) needsDecision() bool {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	return f.interrupted != nil && f.state() != interrupted
}

// decide is regain for a caller that does not hold busy.
func (f *file) decide(ctx context.Context) error {
	if !f.needsDecision() {
		return nil
	}
	return f.table.Tasks.Detached(ctx, f.busy, func() error {
		if err := f.regain(f.table.ctx); err != nil {
			return err
		}
		return f.settle(f.table.ctx)
	})
}

// regain takes the write lock of an interrupted file again, or records that its changes are lost.
// The caller holds busy.
func (f *file) regain(ctx context.Context) error {
	if f.currentState() != undecided {
		return nil
	}
	defer f.saveLog()
	switch err := f.lock(ctx, false, nil); err {
	case nil:
		f.checkLostLockOwners()
	case syscall.ESTALE, syscall.EBUSY: // It was removed, or a node without write leases has it open.
		f.lose(errConflict())
	default:
		return err
	}
	return nil
}

// checkLostLockOwners marks the changes as lost if a program that has lost an exclusive lock may have made
// one of them. The lock's next holder may have read the file without them (invariant F10 of package files).
// The caller holds busy.
func (f *file) checkLostLockOwners() {
	f.table.mu.Lock()
	lostLockOwners := f.lostLockOwners
	f.lostLockOwners = nil
	f.table.mu.Unlock()
	for _, program := range lostLockOwners {
		isAuthor := func(thread uint32) bool {
			return thread == 0 || program.Made(call.WithCaller(f.table.ctx, call.Caller{Thread: thread, Returned: true}))
		}
		if slices.ContainsFunc(f.log.Threads, isAuthor) && !plantedbug.Is(plantedbug.LostLockIgnored) {
			f.lose(errLostLock())
		}
	}
}

// reconcile handles the reply that grants an interrupted file its write lock again. The caller holds
// busy and mu.
func (f *file) reconcile(reply *filespb.Reply) {
	now := attrs.Of(reply.Attr)
	next, _ := f.extentsIn(reply) // A changed file asks for all extents.
	switch {
	case now.Version == f.log.Base.Version || plantedbug.Is(plantedbug.ReplayOverConflict):
		f.log.Rebase(f.log.Base)
		f.stale = false
		if now.Mtime != f.committed.mtime { // Another node has set it since this one lost the lock, and so after the last write.
			f.touched, f.attr.Mtime, f.committed.mtime = false, now.Mtime, now.Mtime
		}
	case f.log.CommittedIn(now, next):
		f.unmapDirty()
		f.extents = f.attempted // The kernel's pages differ only in what other nodes have written since.
		f.clearChanges()
		f.load(reply)
		if now.Mtime == f.log.InDoubt.Mtime { // No other node has written since.
			f.owned = now.Version
		}
		f.restartLog(now.Version)
	case f.table.UsesLeases() && f.log.CommutesWith(now.Size, f.committed.extents.ChangedIn(next)):
		f.rebase(reply)
	default:
		f.fail(errConflict())
	}
}

// rebase makes another node's version of the file the new base of the log. The caller holds busy and mu.
func (f *file) rebase(reply *filespb.Reply) {
	own := f.attr
	f.unmapDirty()
	f.changed = false // A changed file loads nothing.
	f.load(reply)
	f.changed = true
	f.attr = f.deferred.Over(f.attr)
	f.attr.Mtime, f.attr.Ctime = max(f.attr.Mtime, own.Mtime), max(f.attr.Ctime, own.Ctime)
	f.log.Rebase(redo.Base{Version: f.attr.Version, Since: f.attr.Version, Size: f.attr.Size})
	f.recountBlocks()
}

// recountBlocks computes how many blocks an interrupted file will have after its next commit. The caller
// holds mu.
func (f *file) recountBlocks() {
	kept := f.committed.extents.Within(0, files.Blocks(f.log.Kept))
	blocks := kept.Blocks()
	for _, r := range f.log.Dirty() {
		blocks += r.End - r.First - kept.Within(r.First, r.End).Blocks()
	}
	f.grow(int64(blocks) - int64(f.committed.blocks) - f.growth)
	f.attr.Blocks = blocks
}

// replay ends an interruption, by writing the blocks that the log changes to fresh addresses. If it
// fails, the file stays interrupted. The caller holds busy.
func (f *file) replay(ctx context.Context) error {
	if !f.isInterrupted() {
		return nil
	}
	if err := f.drain(ctx); f.writesInFlight() || f.currentState() == failed {
		return err
	}
	f.discardBlocks()
	f.checkLostLockOwners()
	if err := f.beginReplay(); err != nil {
		return err
	}
	err := f.writeDirty(ctx)
	if err != nil {
		f.table.mu.Lock()
		defer f.table.mu.Unlock()
		f.interrupt(err)
	}
	return err
}

func (f *file) beginReplay() error {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.state() == failed || f.writeAccess == noAccess {
		return cmp.Or(f.unsettled, connection.Expired())
	}
	f.interruption = interruption{}
	f.truncatedAt, f.spills = keepAll, 0
	if f.log.Resized {
		f.truncatedAt = files.Blocks(f.log.Kept)
		f.remap(f.truncatedAt, keepAll, blockmap.Extent{})
	}
	return nil
}

func (f *file) writeDirty(ctx context.Context) error {
	const most = writebuf.Big / files.BlockSize
	for _, run := range f.log.Dirty() {
		for block := run.First; block < run.End; block += most {
			start := block * files.BlockSize
			data := make([]byte, min(most, run.End-block)*files.BlockSize)
			if _, err := f.readMapped(ctx, data, start, false); err != nil {
				return err
			}
			f.log.Overlay(data, start)
			f.buffer.Begin(data, start)
			if err := f.spill(ctx); err != nil {
				return err
			}
		}
	}
	return f.drain(ctx)
}
