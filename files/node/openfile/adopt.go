package openfile

import (
	"context"
	"maps"
	"slices"
	"syscall"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/files/locks"
	"strake/files/node/attrs"
	"strake/files/node/suspended"
	"strake/files/redo"
	"strake/internal/errs"
	"strake/proto/filespb"
)

// This file has what a node must record for a crash, and how the next process continues from that. That
// process adopts (reopens) the crashed process's handles, which are called orphans. state.go defines the
// states of a file, such as interrupted.

// Exposure describes what a file's writers would lose in a crash. It is a stored format: see package suspended.
type Exposure struct {
	// Uncommitted says that the writers would lose changes without the redo log, or have lost some.
	Uncommitted bool
	// Logged says that the saved redo log, if there is one, describes all uncommitted changes.
	Logged bool `json:",omitempty"`
	// Version is the file version on which their cached pages are based, or 0 if they need a merge.
	Version files.Clock
	// Shown is set by a mount if its kernel's caches are up to date with that version.
	Shown bool `json:",omitempty"`
}

// Exposure returns the Exposure of the handle's file.
func (h *Handle) Exposure() Exposure {
	f := h.f
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.changed && f.removed() || len(f.lostLockOwners) > 0 || f.state() == failed || f.failedWriters > 0 {
		return Exposure{Uncommitted: true}
	}
	if f.pages.NeedsMerge() {
		return Exposure{Uncommitted: f.changed, Logged: true}
	}
	return Exposure{Uncommitted: f.changed, Logged: true, Version: f.attr.Version}
}

// Owners returns a lock on the whole file for each owner that has taken locks through the handle, even if
// they were lost. The returned lock is exclusive if any lock of that owner is.
func (h *Handle) Owners() []locks.Lock {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	fileLocks := h.f.locks
	if fileLocks == nil {
		return nil
	}
	return fileLocks.Owners(h)
}

// Orphan describes a handle of a process that has crashed.
type Orphan struct {
	Label         Label
	Inode         files.Inode
	Write, Tracks bool
	Exposure      Exposure     // as last recorded
	Owners        []locks.Lock // as last recorded
	// AwaitAppend is Piece.AwaitEnd for an append that may be in progress, or nil.
	AwaitAppend func()
}

// adoption is the state that a node keeps while it takes over from a crashed process, until FinishAdoption.
type adoption struct {
	logs map[files.Inode][]byte
	// Each file in locks has an outstanding call of advisory.Locks.Use.
	locks map[files.Inode]suspended.Locks
	// If the session former was still open, it has passed its write locks to successor.
	former, successor files.Session
	mark              files.Clock // keeps the heartbeats from releasing those write locks
}

// BeginAdoption takes the redo logs and the advisory locks of a process that has crashed, and replaces its
// session, which may be 0. The new session gets the write locks, so that a node which waits for one cannot overtake the
// logged changes.
func (t *Table) BeginAdoption(ctx context.Context, former files.Session, logs map[files.Inode][]byte, held map[files.Inode]suspended.Locks) error {
	t.adoption = &adoption{logs: logs, locks: held, mark: t.Conn.Mark()}
	t.mu.Lock()
	for inode, saved := range held {
		f := t.hold(inode)
		f.beginLocks()
		f.locks.Use()
		f.locks.Resume(saved.Held, saved.Lost)
		f.locks.Lapse()
		f.drop()
	}
	t.mu.Unlock()
	if former == 0 {
		return nil
	}
	successor, err := t.Conn.Succeed(ctx, former)
	if successor != 0 {
		t.adoption.former, t.adoption.successor = former, successor
	}
	return err
}

// Adopting reports whether FinishAdoption has yet to follow a BeginAdoption.
func (t *Table) Adopting() bool { return t.adoption != nil }

func errCrashed() error {
	return errs.New(errs.LeaseLost, "", "the file was being written when the mount's process crashed").WithHint("open the file again")
}

// Adopt reopens an orphan's file, with the changes in its redo log. A handle that has lost changes
// or a lock fails from the start. If the file has been
// removed, its reads fail. The caller must pass the handle to SetPrograms, and then call FinishAdoption.
func (t *Table) Adopt(ctx context.Context, o Orphan) (*Handle, error) {
	t.mu.Lock()
	f := t.hold(o.Inode)
	f.attr.Inode = o.Inode
	loaded := f.loaded()
	t.mu.Unlock()
	if !loaded {
		err := f.fetch(ctx)
		if _, refused := err.(syscall.Errno); err != nil && !refused {
			f.unhold()
			return nil, err
		}
	}
	if len(o.Owners) > 0 {
		defer f.useLocks().Done()
	}

	t.mu.Lock()
	defer t.mu.Unlock()
	h := f.resumeHandle(suspended.Handle{Write: o.Write, Tracks: o.Tracks})
	h.label = o.Label
	h.adoptLocks(o.Owners)
	if o.Write && !f.continues(o) {
		h.failAlone(errCrashed())
	} else if o.AwaitAppend != nil && f.canRedo() && t.adoption.former != 0 {
		f.noteCall(Piece{AwaitEnd: o.AwaitAppend})
	}
	return h, nil
}

// adoptLocks gives the handle the locks of some owners. The caller holds mu.
func (h *Handle) adoptLocks(owners []locks.Lock) {
	if len(owners) > 0 {
		h.assignLocks(owners, h.f.table.adoption.locks[h.f.inode].ByHandle[h.label.Number])
	}
}

// continues reports whether an orphan can go on writing, and restores its changes. The caller holds mu.
func (f *file) continues(o Orphan) bool {
	if !f.loaded() || !f.table.UsesLeases() { // Such a node takes the write lock only at an open.
		return false
	}
	hasAll, since := !o.Exposure.Uncommitted, f.attr.Version
	if a := f.table.adoption; a != nil && a.logs[f.inode] != nil && o.Exposure.Logged {
		if f.log == nil {
			f.adoptLog(a.logs[f.inode])
		}
		hasAll, since = f.canRedo(), f.log.Base.Since
	}
	// The write-back of an old page would undo what other nodes have written since.
	pagesAreOld := o.Exposure.Version < since || f.attr.Version > max(since, f.owned)
	if pagesAreOld {
		f.distrustPages()
	}
	return hasAll
}

// adoptLog installs the crashed process's redo log, and marks it incomplete if its changes cannot be
// restored. The former session has ended, so the file reflects all of that session's commits. The caller
// holds mu, and no task uses the file yet.
func (f *file) adoptLog(encoded []byte) {
	f.owned = f.attr.Version
	log, err := redo.Decode(encoded)
	if err != nil {
		f.table.Log.Error("a file's uncommitted changes are lost", "inode", f.inode, "err", err)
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
	case log.Changes > 0 && !f.table.keptLockFor(log.InDoubt) && !log.CommittedIn(f.attr, f.extents):
		log.Drop()
	case log.InDoubt != nil && log.InDoubt.Mtime == f.attr.Mtime: // No other node has written since.
		f.restartLog(log.Base.Since)
	default:
		f.restartLog(f.owned)
	}
}

// keptLockFor reports whether the node has held the file's write lock throughout, unless the commit c
// released it. The file can then have changed only if c succeeded. c may be nil. The caller holds mu.
func (t *Table) keptLockFor(c *redo.Commit) bool {
	return c != nil && c.Session != 0 && c.Session == t.adoption.former && t.Conn.Session() == t.adoption.successor
}

// restoreChanges marks the file as interrupted, and restores the changes in its log. If the outcome of the
// last commit is unknown, it stays so until the file has its write lock again: the crashed process may have
// sent that commit in a session that it did not record, so it may still arrive. The caller holds mu.
func (f *file) restoreChanges(cause error) {
	log, pending := f.log, &filespb.Commit{}
	if proto.Unmarshal(log.Attributes, pending) != nil {
		log.Drop()
	}
	if log.Changes == 0 {
		return
	}
	if log.Touched {
		pending.Mtime = &log.Mtime
	}
	f.changed, f.touched = true, pending.Mtime != nil
	f.deferred = attrs.Deferred{Set: pending.Deferred, Former: pending.Former}
	f.attr = f.deferred.Over(f.attr)
	if f.touched {
		f.attr.Mtime = *pending.Mtime
	}
	f.attr.Size, f.attr.Ctime = log.Size, max(f.attr.Ctime, log.Ctime)
	f.recountBlocks()
	f.bumpGeneration()
	f.interrupted = cause
}

// FinishAdoption must follow the last Adopt, and precede any other use of the handles. It fails the handles
// whose changes depended on a lock.
func (t *Table) FinishAdoption() {
	t.mu.Lock()
	a := t.adoption
	t.adoption = nil
	t.mu.Unlock()
	for _, f := range t.openFiles() {
		f.finishAdoptingLocks(a)
	}
	for _, inode := range slices.Sorted(maps.Keys(a.logs)) {
		t.mu.Lock()
		f := t.files[inode]
		adopted := f != nil && f.log != nil
		t.mu.Unlock()
		if adopted {
			f.finishAdoption(a.mark)
		} else if t.SaveLog != nil {
			t.SaveLog(inode, nil, 0)
		}
	}
	t.Conn.Unmark(a.mark)
}

// finishAdoptingLocks releases the locks whose grants never reached a program, and stops the holders of
// lost ones.
func (f *file) finishAdoptingLocks(a *adoption) {
	f.table.mu.Lock()
	fileLocks := f.locks
	if fileLocks != nil {
		fileLocks.RemoveUnassigned()
		f.stopHolders(fileLocks.Lost)
		f.saveLocks()
		fileLocks.ReturnDelegationSoon() // This stores the held locks at the name server.
	}
	f.table.mu.Unlock()
	if _, inUse := a.locks[f.inode]; inUse {
		fileLocks.Done()
	}
}

// finishAdoption holds the semaphore busy and pins the heartbeats' clock (connection.Conn.Mark) until the
// file has its write lock, so that neither a handover nor a heartbeat gives away a write lock that the
// session has inherited.
func (f *file) finishAdoption(mark files.Clock) {
	t := f.table
	if f.busy.Acquire(t.ctx) != nil {
		return
	}
	t.mu.Lock()
	t.Conn.MarkAgain(mark)
	f.maintaining = false
	mayBeMidAppend := f.call != nil
	f.lostLockOwners = slices.Clone(t.lostLockHolders)
	if f.changed && f.failedWriters > 0 {
		f.fail(errCrashed())
	}
	t.mu.Unlock()
	f.checkLostLockOwners()
	_ = f.settle(t.ctx) // No write is in flight.
	f.saveLog()
	t.Tasks.Go(func() {
		defer f.busy.Release()
		defer t.Conn.Unmark(mark)
		_ = f.regain(t.ctx) // The next use of the file tries again.
		if mayBeMidAppend {
			_ = f.acquireLease(t.ctx)
		}
	})
}
