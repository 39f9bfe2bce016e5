package advisory

import (
	"context"
	"slices"
	"syscall"

	"strake/files"
	"strake/files/locks"
	"strake/proto/filespb"
)

// unknownSet returns the placeholder that Locks.stored holds under a delegation, and while the outcome of a
// call is unknown. It never equals a set of held locks.
func unknownSet() locks.Set { return locks.Set{locks.Whole(locks.Delegation, 0, true)} }

// whileStoring runs work with storing held, and waits for it until ctx ends. The table stays in use until the work is done.
func (t *Locks[H]) whileStoring(ctx context.Context, work func() error) error {
	t.mu.Lock()
	t.users++
	t.mu.Unlock()
	return t.cfg.Tasks.Detached(ctx, t.storing, func() error { // The work is skipped only when the node is closed.
		defer t.Done()
		return work()
	})
}

// storeWith stores the held locks and a new one. It removes no stored lock yet, because the program may
// have stopped waiting by the time of the reply. The caller holds storing.
func (t *Locks[H]) storeWith(l locks.Lock, install func(*filespb.Reply)) error {
	t.mu.Lock()
	session, set := t.cfg.Conn.Session(), append(slices.Clone(t.Held), l)
	if l.Exclusive {
		set = t.Held.With(l)
	}
	_, conflicts := locks.Conflict(slices.Values(t.Held), l)
	outdated := t.delegated || session == 0 || t.Lost.HasOwner(l) // The caller must check again.
	t.mu.Unlock()
	if conflicts || outdated {
		return syscall.EAGAIN
	}
	return t.send(session, set, &filespb.SetLocks{Added: l.Message(), Claim: true}, install)
}

// send adds a set of locks to a request, and sends it in the session that holds them. The caller holds storing.
func (t *Locks[H]) send(session files.Session, set locks.Set, r *filespb.SetLocks, install func(*filespb.Reply)) error {
	r.Inode, r.Locks = uint64(t.cfg.Inode), set.Messages()
	request := &filespb.Request{Session: uint64(session), Op: &filespb.Request_SetLocks{SetLocks: r}}
	t.mu.Lock()
	before := t.stored
	if t.cfg.Conn.Session() == session {
		t.stored = unknownSet()
	}
	t.mu.Unlock()
	_, err := t.cfg.Conn.Call(t.cfg.Tasks.Context(), request, func(reply *filespb.Reply) {
		t.stored, t.delegated = set, reply.Claimed
		if t.delegated {
			t.stored = unknownSet()
		}
		install(reply)
	})
	t.mu.Lock()
	defer t.mu.Unlock()
	if _, refused := err.(syscall.Errno); refused && t.cfg.Conn.Session() == session {
		t.stored = before
	}
	return err
}

// inSync reports whether the name server needs no update. The caller holds mu.
func (t *Locks[H]) inSync() bool { return t.delegated || slices.Equal(t.Held, t.stored) }

// store replaces the set at the name server with the locks that are actually held. If that fails, Maintain
// retries. The caller holds storing.
func (t *Locks[H]) store() {
	_, _ = t.cfg.Conn.Connect(t.cfg.Tasks.Context()) // Connecting determines which lapsed locks are still held.
	t.mu.Lock()
	session, set, needed := t.cfg.Conn.Session(), t.Held, !t.inSync()
	t.mu.Unlock()
	if needed && session != 0 {
		_ = t.send(session, set, &filespb.SetLocks{}, func(*filespb.Reply) {})
	}
}

// Sync is store for a caller that does not hold storing. If ctx ends first, it continues in the background.
func (t *Locks[H]) Sync(ctx context.Context) error {
	t.mu.Lock()
	needed := !t.inSync()
	t.mu.Unlock()
	if !needed {
		return nil
	}
	return t.whileStoring(ctx, func() error {
		t.store()
		return nil
	})
}

// returnDelegation stores the held locks in place of the delegation, if the node has one.
func (t *Locks[H]) returnDelegation(ctx context.Context) error {
	t.mu.Lock()
	t.delegated = false
	t.mu.Unlock()
	return t.Sync(ctx)
}

// ReturnDelegationSoon is returnDelegation in a task of its own, after any call in flight. The caller holds mu.
func (t *Locks[H]) ReturnDelegationSoon() {
	t.users++
	t.cfg.Tasks.Go(func() {
		defer t.Done()
		if t.storing.Acquire(t.cfg.Tasks.Context()) != nil {
			return
		}
		defer t.storing.Release()
		t.mu.Lock()
		t.delegated = false
		t.mu.Unlock()
		t.store()
	})
}
