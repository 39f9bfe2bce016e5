package node

import (
	"context"
	"maps"
	"slices"
	"syscall"

	"google.golang.org/protobuf/proto"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/locks"
	"strake/internal/files/redo"
)

// This file has what a node must record for a crash, and how the next process continues from that.

// Exposure is what a crash would cost a file's writers. It is a format: see Suspended.
type Exposure struct {
	// Uncommitted says that they would lose changes without the redo log, or have lost some.
	Uncommitted bool
	// Logged says that the saved redo log, if there is one, tells all that. Release 0.4.0 saves none.
	Logged bool `json:",omitempty"`
	// Version is the one on which their cached pages are based.
	Version files.Clock
}

// Exposure returns that of the handle's file.
func (h *Handle) Exposure() Exposure {
	f := h.f
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.changed && f.removed || len(f.suspects) > 0 || f.unsettled != nil || f.failedWriters > 0 || f.pages.Outdated() {
		return Exposure{Uncommitted: true}
	}
	return Exposure{Uncommitted: f.changed, Logged: true, Version: f.attr.Version}
}

// Owners returns a lock on the whole file for each owner that has taken some through the handle,
// even if they were lost. It is exclusive if any lock of that owner is.
func (h *Handle) Owners() []locks.Lock {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	table := h.f.locks
	if table == nil {
		return nil
	}
	return table.Owners(h)
}

// Orphan describes a handle of a process that has crashed.
type Orphan struct {
	Inode         files.Inode
	Write, Tracks bool
	Exposure      Exposure     // as last recorded
	Owners        []locks.Lock // likewise
	// AwaitAppend is Piece.AwaitEnd for an append that may be in progress, or nil.
	AwaitAppend func()
}

// adoption is what a node keeps from its start after a crash until FinishAdoption.
type adoption struct {
	logs map[files.Inode][]byte
	// If the session former was still open, it has passed its write locks to successor.
	former, successor files.Session
	mark              files.Clock // keeps the heartbeats from releasing those
}

// succeed replaces the session of a process that has left redo logs. The new session gets the write
// locks, so that a node which waits for one cannot overtake the logged changes.
func (fs *FS) succeed(ctx context.Context, before *Predecessor) error {
	fs.adoption = &adoption{logs: before.Logs, mark: fs.mark()}
	if before.Session == 0 {
		return nil
	}
	_, err := fs.openUnrecordedSession(ctx, fs.shared)
	if err != nil { // There may be no room for one more session.
		return fs.endSession(ctx, before.Session)
	}
	session, r := fs.currentSession(), closeSessionRequest(before.Session)
	r.GetCloseSession().Successor = uint64(session)
	reply, _, err := fs.send(ctx, r)
	switch {
	case err != nil || reply.Errno != 0: // A name server before release 0.5.0 refuses it.
		if err := fs.endSession(ctx, before.Session); err != nil {
			return err
		}
	case !reply.Expired:
		fs.adoption.former, fs.adoption.successor = before.Session, session
	}
	fs.recordSession(session)
	return nil
}

func errCrashed() error {
	return errs.New(errs.LeaseLost, "", "the file was being written when the mount's process crashed").WithHint("open the file again")
}

// Adopt opens an orphan's file again, with the changes in its redo log. A handle that has lost changes
// fails from the start, and its locks count as lost with their session (F10). If the file has been
// removed, its reads fail. The caller must pass the handle to SetPrograms, and then call FinishAdoption.
func (fs *FS) Adopt(ctx context.Context, o Orphan) (*Handle, error) {
	fs.mu.Lock()
	f := fs.hold(o.Inode)
	f.attr.Inode = o.Inode
	loaded := f.loaded()
	fs.mu.Unlock()
	if !loaded {
		err := f.fetch(ctx)
		if _, refused := err.(syscall.Errno); err != nil && !refused {
			f.unhold()
			return nil, err
		}
	}
	if len(o.Owners) > 0 {
		defer f.useLocks().done()
	}

	fs.mu.Lock()
	defer fs.mu.Unlock()
	h := f.resumeHandle(suspendedHandle{Write: o.Write, Tracks: o.Tracks, Owners: o.Owners, Ranges: o.Owners})
	if len(o.Owners) > 0 {
		f.locks.Lost = append(f.locks.Lost, o.Owners...)
	}
	if o.Write && !f.continues(o) {
		h.failAlone(errCrashed())
	} else if o.AwaitAppend != nil && f.canRedo() && fs.adoption.former != 0 {
		f.noteCall(Piece{AwaitEnd: o.AwaitAppend})
	}
	return h, nil
}

// continues reports whether an orphan can go on writing, and restores its changes. The caller holds mu.
func (f *file) continues(o Orphan) bool {
	if !f.loaded() || !f.fs.UsesLeases() { // Such a node takes the write lock only at an open.
		return false
	}
	hasAll, since := !o.Exposure.Uncommitted, f.attr.Version
	if a := f.fs.adoption; a != nil && a.logs[f.inode] != nil && o.Exposure.Logged {
		if f.log == nil {
			f.adoptLog(a.logs[f.inode])
		}
		hasAll, since = f.canRedo(), f.log.Base.Since
	}
	// The write-back of an old page would undo what other nodes have written since.
	pagesAreOld := o.Tracks && (o.Exposure.Version < since || f.attr.Version > max(since, f.owned))
	return hasAll && !pagesAreOld
}

// adoptLog gives the file a log, which is incomplete if changes are lost. The former session has
// ended, so the file shows all commits of that. The caller holds mu, and no task uses the file yet.
func (f *file) adoptLog(encoded []byte) {
	f.owned = f.attr.Version
	log, err := redo.Decode(encoded)
	if err != nil {
		f.fs.cfg.Log.Error("a file's uncommitted changes are lost", "inode", f.inode, "err", err)
		f.restartLog(f.owned)
		f.log.Drop()
		return
	}
	f.log, f.inherited = log, log.Receipt
	switch {
	case log.Incomplete:
	case f.attr.Version == log.Base.Version:
		f.restoreChanges(errCrashed())
		f.maintaining = true // It must not be committed before all lost locks are known.
	case log.Changes > 0 && !f.fs.keptLockFor(log.InDoubt) && !showsCommit(log, f.attr, f.extents):
		log.Drop()
	case log.InDoubt != nil && log.InDoubt.Mtime == f.attr.Mtime: // No other node has written since.
		f.restartLog(log.Base.Since)
	default:
		f.restartLog(f.owned)
	}
}

// keptLockFor reports whether only a commit, which may be nil, can have let its file change. The
// caller holds mu.
func (fs *FS) keptLockFor(c *redo.Commit) bool {
	return c != nil && c.Session != 0 && c.Session == fs.adoption.former && fs.session == fs.adoption.successor
}

// restoreChanges makes the file an interrupted one with the changes in its log. The caller holds mu.
func (f *file) restoreChanges(cause error) {
	log, pending := f.log, &filespb.Commit{}
	if proto.Unmarshal(log.Attributes, pending) != nil {
		log.Drop()
	}
	if log.Changes == 0 {
		return
	}
	log.Rebase(log.Base)
	if log.Touched {
		pending.Mtime = &log.Mtime
	}
	f.changed, f.touched = true, pending.Mtime != nil
	f.deferred = deferred{pending.Deferred, pending.Former}
	f.attr = f.deferred.over(f.attr)
	set(&f.attr.Mtime, pending.Mtime)
	f.attr.Size, f.attr.Ctime = log.Size, max(f.attr.Ctime, log.Ctime)
	f.recountBlocks()
	f.renew()
	f.interrupted = cause
}

// FinishAdoption must follow the last Adopt, and precede any other use of the handles. It fails those
// whose changes depended on a lock.
func (fs *FS) FinishAdoption() {
	a := fs.adoption
	if a == nil {
		return
	}
	fs.adoption = nil
	for _, inode := range slices.Sorted(maps.Keys(a.logs)) {
		fs.mu.Lock()
		f := fs.files[inode]
		adopted := f != nil && f.log != nil
		fs.mu.Unlock()
		if adopted {
			f.finishAdoption(a.mark)
		} else if fs.cfg.SaveLog != nil {
			fs.cfg.SaveLog(inode, nil, 0)
		}
	}
	fs.unmark(a.mark)
	if fs.shared {
		fs.tasks.Go(fs.watch)
	}
}

// finishAdoption holds busy and a mark until the file has its write lock, so that neither a handover
// nor a heartbeat gives away one that the session has inherited.
func (f *file) finishAdoption(mark files.Clock) {
	fs := f.fs
	if f.busy.Acquire(fs.ctx) != nil {
		return
	}
	fs.mu.Lock()
	fs.marks[mark]++
	f.maintaining = false
	mayBeMidAppend := f.call != nil
	f.suspects = slices.Clone(fs.losers)
	if f.changed && (f.failedWriters > 0 || f.locks != nil && len(f.locks.Lost) > 0) {
		f.fail(errCrashed())
	}
	fs.mu.Unlock()
	f.checkSuspects()
	_ = f.settle(fs.ctx) // No write is in flight.
	f.saveLog()
	fs.tasks.Go(func() {
		defer f.busy.Release()
		defer fs.unmark(mark)
		_ = f.regain(fs.ctx) // The next use of the file tries again.
		if mayBeMidAppend {
			_ = f.acquireLease(fs.ctx)
		}
	})
}
