package openfile

import (
	"cmp"
	"context"
	"slices"
	"syscall"
	"time"

	"strake/files"
	"strake/files/locks"
	"strake/files/node/advisory"
	"strake/files/node/suspended"
	"strake/internal/plantedbug"
	"strake/proto/filespb"
)

// This file ties advisory locks to the file's content: an unlock commits it, and a lock ends with the
// handle through which it was last taken. Package advisory has the locks themselves.

// closingTime is how long locks count as closing once the close of a descriptor has returned.
const closingTime = 200 * time.Millisecond

// useLocks returns the file's locks. The caller must call Done.
func (f *file) useLocks() *advisory.Locks[*Handle] {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.locks == nil {
		f.beginLocks()
	}
	f.locks.Use()
	return f.locks
}

// beginLocks gives the file its locks, which count as a reference. The caller holds mu.
func (f *file) beginLocks() {
	t := f.table
	t.hold(f.inode)
	f.locks = advisory.New[*Handle](advisory.Config{
		Tasks: t.Tasks, Conn: t.Conn, Inode: f.inode, LostChanged: t.updateLostLockHolders, Changed: f.saveLocks,
		Stored: func(a *filespb.Attr) { t.Current(a) }, // This tells the file of the last holder's commit.
	}, t.mu)
}

// saveLocks records the file's locks for a crash. A new lock is recorded after the name server has stored
// it, and a release is recorded before the name server learns of it, so the next process can reclaim all
// that it finds. The caller holds mu.
func (f *file) saveLocks() {
	t := f.table
	if t.SaveLocks == nil || f.locks == nil || t.adoption != nil {
		return
	}
	if len(f.locks.Holdings) == 0 {
		t.SaveLocks(f.inode, nil)
		return
	}
	saved := &suspended.Locks{Held: f.locks.Held, Lost: f.locks.Lost, ByHandle: map[uint64]locks.Set{}}
	for _, own := range f.locks.Holdings {
		number := own.Handle.label.Number
		if number == 0 { // The file is being resumed, and SetLabel follows.
			return
		}
		saved.ByHandle[number] = append(saved.ByHandle[number], own.Ranges...)
	}
	t.SaveLocks(f.inode, saved)
}

// Lock takes an advisory lock for a program, which may be nil, or changes the mode of one. CatchUp then makes the file show what
// the last holder has written. The lock ends with the handle at the latest. If Lock fails, it has taken nothing.
//
// Errors: those that Wait names, and ENOLCK if the node has too many locks on the file or if the owner has lost one.
func (h *Handle) Lock(ctx context.Context, l locks.Lock, program advisory.Program, wait advisory.Wait) error {
	if !h.f.table.Conn.SharesLocks() {
		return syscall.ENOLCK
	}
	fileLocks := h.f.useLocks()
	defer fileLocks.Done()
	if !l.Exclusive && h.HoldsExclusive(l) {
		if err := h.commitBeforeUnlock(ctx); err != nil {
			return err
		}
	}
	wanted := advisory.Grant[*Handle]{Lock: l, Handle: h, Program: program}
	if wait == advisory.WaitInQueue {
		h.f.table.mu.Lock()
		h.stopKeeping() // The holder may need to write the file before it releases its lock.
		converts := l.Kind == locks.Flock && fileLocks.Held.HasOwner(l)
		h.f.table.mu.Unlock()
		if converts { // As on Linux, it waits without its old lock, so that two readers can both ask to write.
			if err := fileLocks.Lock(ctx, wanted, advisory.NoWait); err != syscall.EAGAIN {
				return err
			}
			if err := h.Unlock(ctx, l); err != nil {
				return err
			}
		}
	}
	return fileLocks.Lock(ctx, wanted, wait)
}

// TestLock returns a lock that conflicts with l, if there is one. Its PID is 0 if it is held on another node.
func (h *Handle) TestLock(ctx context.Context, l locks.Lock) (conflict locks.Lock, found bool, err error) {
	fileLocks := h.f.useLocks()
	defer fileLocks.Done()
	return fileLocks.Test(ctx, l)
}

// CatchUp makes the handle read the newest version that the node knows of.
func (h *Handle) CatchUp(ctx context.Context) error {
	if err := h.f.decide(ctx); err != nil {
		return err
	}
	_, generation := h.Attr()
	isCurrent := generation != 0
	if isCurrent {
		return nil
	}
	return h.f.fetch(ctx)
}

// heldIn returns the locks that the owner of l holds in the range of l, including those that it has lost.
func (h *Handle) heldIn(l locks.Lock) locks.Set {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	fileLocks := h.f.locks
	if fileLocks == nil {
		return nil
	}
	return append(fileLocks.Held.Overlapping(l), fileLocks.Lost.Overlapping(l)...)
}

// Holds reports whether the owner of l holds any lock in the range of l.
func (h *Handle) Holds(l locks.Lock) bool { return len(h.heldIn(l)) > 0 }

// HoldsExclusive is Holds for exclusive locks.
func (h *Handle) HoldsExclusive(l locks.Lock) bool {
	return slices.ContainsFunc(h.heldIn(l), func(held locks.Lock) bool { return held.Exclusive })
}

// Unlock commits the file, and releases what the owner of a lock holds in its range. It releases the locks
// even if the commit fails, and then returns the commit's error. If ctx ends first, it may have released
// nothing.
func (h *Handle) Unlock(ctx context.Context, l locks.Lock) error {
	if !h.Holds(l) {
		return nil
	}
	fileLocks := h.f.useLocks()
	defer fileLocks.Done()
	commitErr := h.commitBeforeUnlock(ctx)
	commitErr = cmp.Or(commitErr, h.lossUnderLock())
	if ctx.Err() != nil {
		return commitErr
	}
	if err := fileLocks.Release(l); err != nil {
		return err
	}
	if err := fileLocks.Sync(ctx); err != nil {
		return err
	}
	return commitErr
}

// lossUnderLock returns why a writer that still has its locks has lost changes, or nil. The next holder
// will not see those changes.
func (h *Handle) lossUnderLock() error {
	h.f.table.mu.Lock()
	lostLock := h.hasLostLock()
	h.f.table.mu.Unlock()
	if lostLock {
		return nil
	}
	return h.Err()
}

// commitBeforeUnlock commits what the node has written, through any handle. A cache shows a file only at its close.
func (h *Handle) commitBeforeUnlock(ctx context.Context) error {
	f := h.f
	f.table.mu.Lock()
	h.stopKeeping()
	needed := f.changed && !f.table.IsCache && !plantedbug.Is(plantedbug.UnlockBeforeCommit)
	f.table.mu.Unlock()
	if !needed {
		return nil
	}
	return f.table.Tasks.Detached(ctx, f.busy, func() error { return f.commitOrLose(filespb.Commit_WRITING) })
}

// MayClose tells other programs that the handle's locks may be about to end, so that they wait a moment instead of failing.
// Linux reports the close of a descriptor before the call returns, but only later that it was the last one.
// certain says that the caller is about to close the handle.
func (h *Handle) MayClose(ctx context.Context, certain bool) error {
	if !h.HasLocks() {
		return nil
	}
	t := h.f.table
	fileLocks := h.f.useLocks()
	defer fileLocks.Done()
	t.mu.Lock()
	h.closes++
	closes := h.closes
	fileLocks.MarkClosing(h, true)
	t.mu.Unlock()
	if certain {
		return nil
	}
	// The kernel sends the release only after this call has returned, so the time begins then.
	err := fileLocks.Sync(ctx)
	t.Tasks.Go(func() {
		_ = t.RT.Sleep(t.ctx, closingTime) // If the node is closed, so is the session.
		t.mu.Lock()
		if h.closes == closes {
			fileLocks.MarkClosing(h, false)
		}
		t.mu.Unlock()
		_ = fileLocks.Sync(t.ctx) // Maintain retries a failed sync.
	})
	return err
}

// HasLocks reports whether any lock, held or lost, belongs to the handle.
func (h *Handle) HasLocks() bool {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	fileLocks := h.f.locks
	return fileLocks != nil && fileLocks.Has(h)
}

// unlockAll commits the file, and then releases the locks that still belong to the handle. If ctx
// ends first, it may have released nothing.
func (h *Handle) unlockAll(ctx context.Context) {
	if !h.HasLocks() {
		return
	}
	fileLocks := h.f.useLocks()
	defer fileLocks.Done()
	_ = h.commitBeforeUnlock(ctx) // The close reports a loss.
	if ctx.Err() != nil {
		return
	}
	fileLocks.ReleaseAll(h)
	_ = fileLocks.Sync(ctx) // Maintain retries a failed sync.
}

// DelegationRecalled gives up a delegation in the background. The reply that grants it may still be in
// flight. The caller holds mu.
func (t *Table) DelegationRecalled(inode files.Inode) {
	if f := t.files[inode]; f != nil && f.locks != nil {
		f.locks.ReturnDelegationSoon()
	}
}
