package node

import (
	"context"
	"slices"
	"syscall"

	"strake/internal/errs"
	"strake/internal/files/filespb"
	"strake/internal/files/locks"
	"strake/internal/planted"
)

// This file has the calls for advisory locks, and locktable.go the state that they change.
// The node leaves Lock.Session at 0, and the name server fills it in.

// Wait says how long Lock waits for other holders.
type Wait int

const (
	// NoWait fails with EAGAIN.
	NoWait Wait = iota
	// WaitBriefly waits as long as an open waits for a write lock, and then fails with EBUSY.
	WaitBriefly
	// WaitInQueue waits until the context ends, or fails with EDEADLK.
	WaitInQueue
)

// SharesLocks reports whether the node can take advisory locks, which then hold on all nodes that can.
func (fs *FS) SharesLocks() bool { return fs.shared }

// Lock takes an advisory lock for a program, which may be nil, or changes the mode of one. CatchUp then makes the file show what
// the last holder has written. The lock ends with the handle at the latest. If Lock fails, it has taken nothing.
//
// Errors: those that Wait names, and ENOLCK if the node has too many locks on the file or if the owner has lost one.
func (h *Handle) Lock(ctx context.Context, l locks.Lock, program Program, wait Wait) error {
	if !h.f.fs.shared {
		return syscall.ENOLCK
	}
	table := h.f.useLocks()
	defer table.done()
	if !l.Exclusive && h.HoldsExclusive(l) {
		if err := h.commitBeforeUnlock(ctx); err != nil {
			return err
		}
	}
	wanted := lockGrant{Lock: l, Handle: h, Program: program}
	if wait == WaitInQueue {
		h.f.fs.mu.Lock()
		h.stopKeeping() // The holder may need to write the file before it releases its lock.
		converts := l.Kind == locks.Flock && table.Held.HasOwner(l)
		h.f.fs.mu.Unlock()
		if converts { // As on Linux, it waits without its old lock, so that two readers can both ask to write.
			if err := table.lock(ctx, wanted, NoWait); err != syscall.EAGAIN {
				return err
			}
			if err := h.Unlock(ctx, l); err != nil {
				return err
			}
		}
	}
	return table.lock(ctx, wanted, wait)
}

// lock asks the name server until that has no objection, and then stores the lock there. Another node can come in between.
func (t *lockTable) lock(ctx context.Context, wanted lockGrant, wait Wait) error {
	mode := filespb.AwaitLock_TRY
	if wait == WaitInQueue {
		mode = filespb.AwaitLock_WAIT
	}
	pace := lockWaiter{fs: t.fs}
	for {
		decided, err := t.decideLocally(ctx, wanted, wait != NoWait)
		if decided {
			return err
		}
		reply, err := t.await(ctx, wanted.Lock, mode)
		if err == nil {
			err = t.acquire(ctx, wanted)
			if err == syscall.EAGAIN || errs.KindOf(err) == errs.LeaseLost {
				continue
			}
			return err
		}
		switch {
		case err == syscall.EBUSY && (wait != NoWait || !reply.Conflict.GetClosing()):
			// The conflict may end in a moment, so ask again.
		case err == syscall.EBUSY:
			// The holder's lock was still marked as closing after a whole poll, so it counts as held. That happens
			// if the holder keeps closing descriptors of the file, but never its last one.
			return syscall.EAGAIN
		case err == syscall.EAGAIN && wait == WaitBriefly:
			if err := pace.pause(ctx, reply.Holder, "inode", t.file.inode); err != nil {
				return err
			}
		default:
			return err
		}
	}
}

func (t *lockTable) await(ctx context.Context, l locks.Lock, mode filespb.AwaitLock_Mode) (*filespb.Reply, error) {
	r := &filespb.AwaitLock{Inode: uint64(t.file.inode), Lock: l.Message(), Mode: mode}
	return t.fs.call(ctx, &filespb.Request{Op: &filespb.Request_AwaitLock{AwaitLock: r}}, nil)
}

// TestLock returns a lock that conflicts with one, if there is any. Its PID is 0 if it is held on another node.
func (h *Handle) TestLock(ctx context.Context, l locks.Lock) (conflict locks.Lock, found bool, err error) {
	fs := h.f.fs
	table := h.f.useLocks()
	defer table.done()
	for {
		fs.mu.Lock()
		conflict, found = locks.Conflict(slices.Values(table.Held), l)
		delegated := table.delegated
		fs.mu.Unlock()
		heldHere := found && !conflict.Closing
		freeUnderDelegation := !found && delegated
		if heldHere || freeUnderDelegation {
			return conflict, found, nil
		}
		if err := table.returnDelegation(ctx); err != nil {
			return conflict, false, err
		}
		reply, err := table.await(ctx, l, filespb.AwaitLock_TEST)
		conflict = locks.Of(reply.GetConflict())
		if conflict.Session != fs.currentSession() {
			conflict.PID = 0
		}
		switch {
		case err == syscall.EAGAIN || err == syscall.EBUSY && conflict.Closing:
			return conflict, true, nil
		case err != syscall.EBUSY:
			return conflict, false, err
		}
	}
}

// CatchUp makes the handle read the newest version of which the node has heard.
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

// heldIn returns the locks that the owner of one holds in its range, with those that it has lost.
func (h *Handle) heldIn(l locks.Lock) locks.Set {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	table := h.f.locks
	if table == nil {
		return nil
	}
	return append(table.Held.Overlapping(l), table.Lost.Overlapping(l)...)
}

// Holds reports whether the owner of a lock has any in its range.
func (h *Handle) Holds(l locks.Lock) bool { return len(h.heldIn(l)) > 0 }

// HoldsExclusive is Holds for exclusive locks.
func (h *Handle) HoldsExclusive(l locks.Lock) bool {
	return slices.ContainsFunc(h.heldIn(l), func(held locks.Lock) bool { return held.Exclusive })
}

// Unlock commits the file, and releases what the owner of a lock holds in its range. It does that even if the commit fails,
// and then returns its error. If ctx ends first, it may have released nothing.
func (h *Handle) Unlock(ctx context.Context, l locks.Lock) error {
	if !h.Holds(l) {
		return nil
	}
	table := h.f.useLocks()
	defer table.done()
	commitErr := h.commitBeforeUnlock(ctx)
	if ctx.Err() != nil {
		return commitErr
	}
	if err := table.remove(l); err != nil {
		return err
	}
	if err := table.sync(ctx); err != nil {
		return err
	}
	return commitErr
}

// commitBeforeUnlock commits what the node has written, through any handle. A cache shows a file only at its close.
func (h *Handle) commitBeforeUnlock(ctx context.Context) error {
	f := h.f
	f.fs.mu.Lock()
	h.stopKeeping()
	needed := f.changed && !f.fs.cache && !planted.Is(planted.UnlockBeforeCommit)
	f.fs.mu.Unlock()
	if !needed {
		return nil
	}
	return f.fs.detached(ctx, f.busy, func() error { return f.commitOrLose(filespb.Commit_WRITING) })
}

// MayClose tells other programs that the handle's locks may be about to end, so that they wait a moment instead of failing.
// Linux reports the close of a descriptor before the call returns, but only later that it was the last one. With certain, the
// caller will close the handle.
func (h *Handle) MayClose(ctx context.Context, certain bool) error {
	if !h.HasLocks() {
		return nil
	}
	fs := h.f.fs
	table := h.f.useLocks()
	defer table.done()
	fs.mu.Lock()
	h.closes++
	closes := h.closes
	table.MarkClosing(h, true)
	fs.mu.Unlock()
	if certain {
		return nil
	}
	// The kernel sends the release only after this call has returned, so the time begins then.
	err := table.sync(ctx)
	fs.tasks.Go(func() {
		_ = fs.cfg.RT.Sleep(fs.ctx, closingTime) // If the FS is closed, so is the session.
		fs.mu.Lock()
		if h.closes == closes {
			table.MarkClosing(h, false)
		}
		fs.mu.Unlock()
		_ = table.sync(fs.ctx) // It is repeated.
	})
	return err
}
