package openfile

import (
	"context"
	"slices"

	"strake/files"
	"strake/files/locks"
	"strake/internal/errs"
	"strake/internal/plantedbug"
	"strake/proto/filespb"
)

// A program is not told that the node could not reclaim its lock, and another node may have the lock by then. So the
// node fails the descriptor that had it. The lock may protect other files too, so a program that has lost an exclusive lock
// can change nothing at all until it has released that lock (invariant F10 of package files).

func errLostLock() error {
	return errs.New(errs.LeaseLost, "", "the program's lock has ended with the node's session").
		WithHint("the node was away for 20 s, and another may have used the lock or its file; close the locked file, and open and lock it again")
}

// Lapsed returns the locks that a new session should reclaim. The caller holds mu.
func (t *Table) Lapsed() (list []*filespb.LockedFile) {
	room := files.MaxReclaimed
	for _, f := range sortedValues(t.files) {
		if f.locks != nil && len(f.locks.Held) > 0 && len(f.locks.Held) <= room {
			room -= len(f.locks.Held)
			list = append(list, &filespb.LockedFile{Inode: uint64(f.inode), Holders: f.locks.Held.Messages()})
		}
	}
	return list
}

// Reclaimed records the locks that a new session has reclaimed, and stops the holders of all other locks.
// The caller holds mu.
func (t *Table) Reclaimed(list []*filespb.LockedFile) {
	kept := map[files.Inode]locks.Set{}
	for _, file := range list {
		kept[files.Inode(file.Inode)] = locks.SetOf(file.Holders)
	}
	for _, f := range sortedValues(t.files) {
		if f.locks != nil {
			lost := f.locks.Reclaimed(kept[f.inode])
			f.stopHolders(lost)
			f.saveLocks()
		}
	}
	t.updateLostLockHolders()
	for _, f := range t.files {
		if f.state().livesInLog() {
			f.lostLockOwners = append(f.lostLockOwners, t.lostLockHolders...)
		}
	}
}

// stopHolders fails the handles that have lost some locks, and the changes of the file that may have been
// made under those locks. If there are no such changes, the file's other handles keep working. The caller
// holds mu.
func (f *file) stopHolders(lost locks.Set) {
	mayHaveWritten := false
	for _, own := range f.locks.Holdings {
		h := own.Handle
		if !lost.HasOwner(own.Lock) || !h.hasLostLock() {
			continue
		}
		exclusive := slices.ContainsFunc(lost, func(l locks.Lock) bool { return l.Exclusive && l.SameOwner(own.Lock) })
		f.table.Log.Error("a program has lost its lock", "name", h.label.Name, "inode", f.inode, "pid", own.PID, "exclusive", exclusive)
		mayHaveWritten = mayHaveWritten || exclusive || h.write
		if h.write && !h.failed() {
			h.failAlone(errLostLock())
		}
	}
	if !mayHaveWritten {
		return
	}
	f.distrustPages() // The kernel may write a holder's stores back through any handle.
	if f.changed || f.changing {
		f.fail(errLostLock())
	}
}

// hasLostLock reports whether a lock that was taken through the handle is lost. The caller holds mu.
func (h *Handle) hasLostLock() bool {
	return h.f.locks != nil && h.f.locks.LostBy(h) && !plantedbug.Is(plantedbug.LostLockIgnored)
}

// updateLostLockHolders brings Table.lostLockHolders up to date. The caller holds mu.
func (t *Table) updateLostLockHolders() {
	t.lostLockHolders = nil
	for _, f := range sortedValues(t.files) {
		if f.locks != nil {
			t.lostLockHolders = append(t.lostLockHolders, f.locks.Losers()...)
		}
	}
}

// CheckProgram refuses a change by a program that has lost an exclusive lock.
func (t *Table) CheckProgram(ctx context.Context) error {
	t.mu.Lock()
	lostLockHolders := t.lostLockHolders
	t.mu.Unlock()
	for _, program := range lostLockHolders {
		if program.Made(ctx) && !plantedbug.Is(plantedbug.LostLockIgnored) {
			return errLostLock()
		}
	}
	return nil
}
