package advisory

import (
	"context"
	"slices"
	"syscall"
	"time"

	"strake/files/locks"
	"strake/internal/errs"
	"strake/proto/filespb"
)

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

// grantTime is how long an interrupted wait still awaits a lock that is being stored. If it released the lock
// immediately, other nodes would see a lock that no program ever held, and a program that gets frequent signals would
// repeatedly lose its place in the queue.
const grantTime = time.Second

// Lock polls the name server until it reports no conflict, and then stores the lock there. Another node may take the
// lock in between.
func (t *Locks[H]) Lock(ctx context.Context, wanted Grant[H], wait Wait) error {
	mode := filespb.AwaitLock_TRY
	if wait == WaitInQueue {
		mode = filespb.AwaitLock_WAIT
	}
	pace := t.cfg.Conn.LockWaiter()
	for {
		decided, err := t.decideLocally(ctx, wanted, wait != NoWait)
		if decided {
			return err
		}
		reply, err := t.await(ctx, wanted.Lock, mode)
		if err == nil {
			err = t.acquire(ctx, wanted, wait)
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
			if err := pace.Pause(ctx, reply.Holder, "inode", t.cfg.Inode); err != nil {
				return err
			}
		default:
			return err
		}
	}
}

// decideLocally grants or refuses a lock if the decision does not depend on other nodes. Otherwise it makes
// sure that the name server knows the locks of this node.
func (t *Locks[H]) decideLocally(ctx context.Context, wanted Grant[H], waits bool) (decided bool, err error) {
	t.mu.Lock()
	conflict, conflicts := locks.Conflict(slices.Values(t.Held), wanted.Lock)
	granted := !conflicts && (t.delegated || t.Held.Covers(wanted.Lock))
	switch {
	case t.Lost.HasOwner(wanted.Lock):
		err = syscall.ENOLCK
	case granted:
		err = t.grant(wanted)
	case conflicts && !conflict.Closing && !waits:
		err = syscall.EAGAIN
	}
	t.mu.Unlock()
	switch {
	case err != nil:
		return true, err
	case granted:
		_ = t.Sync(ctx) // The program has its lock, and this sync can only reduce what the name server stores.
		return true, nil
	}
	err = t.returnDelegation(ctx)
	return err != nil, err
}

// grant gives a program its lock. The caller holds mu.
func (t *Locks[H]) grant(wanted Grant[H]) error {
	defer t.cfg.Changed()
	return t.Add(wanted)
}

func (t *Locks[H]) await(ctx context.Context, l locks.Lock, mode filespb.AwaitLock_Mode) (*filespb.Reply, error) {
	r := &filespb.AwaitLock{Inode: uint64(t.cfg.Inode), Lock: l.Message(), Mode: mode}
	return t.cfg.Conn.Call(ctx, &filespb.Request{Op: &filespb.Request_AwaitLock{AwaitLock: r}}, nil)
}

// acquire stores a lock at the name server, and then grants it unless the caller has stopped waiting. It fails with
// EAGAIN if the lock conflicts.
func (t *Locks[H]) acquire(ctx context.Context, wanted Grant[H], wait Wait) error {
	var granted, abandoned bool // guarded by mu
	install := func(reply *filespb.Reply) {
		if reply.Attr != nil {
			t.cfg.Stored(reply.Attr)
		}
		granted = !abandoned && t.grant(wanted) == nil
	}
	done := make(chan struct{})
	err := t.whileStoring(ctx, func() error {
		defer close(done)
		defer t.store()
		return t.storeWith(wanted.Lock, install)
	})
	if wait == WaitInQueue && ctx.Err() != nil {
		grace, cancel := t.cfg.Tasks.RT.WithTimeout(t.cfg.Tasks.Context(), grantTime)
		_ = t.cfg.Tasks.RT.Wait(grace, done) // granted has the outcome.
		cancel()
	}
	t.mu.Lock()
	defer t.mu.Unlock()
	abandoned = true
	switch {
	case granted:
		return nil
	case err == nil:
		return syscall.ENOLCK
	}
	return err
}

// Test returns a lock that conflicts with l, if there is one. Its PID is 0 if it is held on another node.
func (t *Locks[H]) Test(ctx context.Context, l locks.Lock) (conflict locks.Lock, found bool, err error) {
	for {
		t.mu.Lock()
		conflict, found = locks.Conflict(slices.Values(t.Held), l)
		delegated := t.delegated
		t.mu.Unlock()
		heldHere := found && !conflict.Closing
		freeUnderDelegation := !found && delegated
		if heldHere || freeUnderDelegation {
			return conflict, found, nil
		}
		if err := t.returnDelegation(ctx); err != nil {
			return conflict, false, err
		}
		reply, err := t.await(ctx, l, filespb.AwaitLock_TEST)
		conflict = locks.Of(reply.GetConflict())
		if conflict.Session != t.cfg.Conn.CurrentSession() {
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

// Release records that the owner of a lock has released its range.
func (t *Locks[H]) Release(l locks.Lock) error {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.Lost) > 0 {
		defer t.cfg.LostChanged()
	}
	defer t.cfg.Changed()
	return t.Remove(l)
}

// ReleaseAll records that the locks of a handle have ended.
func (t *Locks[H]) ReleaseAll(h H) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if len(t.Lost) > 0 {
		defer t.cfg.LostChanged()
	}
	t.RemoveAll(h)
	t.cfg.Changed()
}
