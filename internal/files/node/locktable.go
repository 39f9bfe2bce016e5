package node

import (
	"context"
	"slices"
	"syscall"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/locks"
	"strake/internal/files/locktable"
	"strake/internal/task"
)

const (
	// delegationAge is how long a node keeps a delegation that it does not use. If it dies with one, others wait for its session to end.
	delegationAge = 5 * time.Second
	// closingTime is how long locks count as closing once the close of a descriptor has returned.
	closingTime = 200 * time.Millisecond
)

// lockTable has the advisory locks of the node's programs on one file, to which it keeps a reference.
//
// What the name server has stored always covers what is held (F9). So the node adds a lock there first, and removes it there
// last. If no other node uses the file's locks, the name server stores a delegation instead, and the node needs no calls.
type lockTable struct {
	fs   *FS
	file *file
	// storing is held while a SetLocks is in flight.
	storing *task.Semaphore

	// The rest is guarded by fs.mu.
	locktable.Table[*Handle]
	stored    locks.Set // at the name server
	delegated bool      // the node may grant locks by itself
	users     int       // the calls in progress
	usedAt    time.Time // when the last of them ended
}

type lockGrant = locktable.Grant[*Handle]

// anything is what counts as stored under a delegation, and while the outcome of a call is not known.
// It equals no held set.
func anything() locks.Set { return locks.Set{locks.Whole(locks.Delegation, 0, true)} }

// useLocks returns the file's table. The caller must call done.
func (f *file) useLocks() *lockTable {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.locks == nil {
		f.locks = &lockTable{fs: f.fs, file: f.fs.hold(f.inode), storing: task.NewSemaphore(f.fs.cfg.RT, 1)}
	}
	f.locks.users++
	return f.locks
}

func (t *lockTable) done() {
	t.fs.mu.Lock()
	defer t.fs.mu.Unlock()
	t.users--
	t.usedAt = t.fs.cfg.RT.Now()
}

// decideLocally grants or refuses a lock if that needs no other node's consent. Otherwise it makes sure that the name
// server knows the locks of this node.
func (t *lockTable) decideLocally(ctx context.Context, wanted lockGrant, waits bool) (decided bool, err error) {
	t.fs.mu.Lock()
	conflict, conflicts := locks.Conflict(slices.Values(t.Held), wanted.Lock)
	granted := !conflicts && (t.delegated || t.Held.Covers(wanted.Lock))
	switch {
	case t.Lost.HasOwner(wanted.Lock):
		err = syscall.ENOLCK
	case granted:
		err = t.Add(wanted)
	case conflicts && !conflict.Closing && !waits:
		err = syscall.EAGAIN
	}
	t.fs.mu.Unlock()
	switch {
	case err != nil:
		return true, err
	case granted:
		_ = t.sync(ctx) // The program has its lock, and the name server only learns that it needs less.
		return true, nil
	}
	err = t.returnDelegation(ctx)
	return err != nil, err
}

// remove records that the owner of a lock has released its range.
func (t *lockTable) remove(l locks.Lock) error {
	t.fs.mu.Lock()
	defer t.fs.mu.Unlock()
	if len(t.Lost) > 0 {
		defer t.fs.findLosers()
	}
	return t.Remove(l)
}

// acquire stores a lock at the name server, and then grants it unless ctx has ended. It fails with EAGAIN if the lock conflicts.
func (t *lockTable) acquire(ctx context.Context, wanted lockGrant) error {
	var granted, abandoned bool // guarded by mu
	install := func(reply *filespb.Reply) {
		if reply.Attr != nil {
			t.fs.current(reply.Attr) // This tells the open file of the last holder's commit.
		}
		granted = !abandoned && t.Add(wanted) == nil
	}
	err := t.whileStoring(ctx, func() error {
		defer t.store()
		return t.storeWith(wanted.Lock, install)
	})
	t.fs.mu.Lock()
	defer t.fs.mu.Unlock()
	abandoned = true
	switch {
	case granted:
		return nil
	case err == nil:
		return syscall.ENOLCK
	}
	return err
}

// whileStoring runs work with storing held, and waits for it until ctx ends. The table stays in use until the work is done.
func (t *lockTable) whileStoring(ctx context.Context, work func() error) error {
	t.fs.mu.Lock()
	t.users++
	t.fs.mu.Unlock()
	return t.fs.detached(ctx, t.storing, func() error { // It is left undone only when the FS is closed.
		defer t.done()
		return work()
	})
}

// storeWith stores the held locks and a new one. It takes nothing away yet, because the program may have given up
// by the time of the reply. The caller holds storing.
func (t *lockTable) storeWith(l locks.Lock, install func(*filespb.Reply)) error {
	t.fs.mu.Lock()
	session, set := t.fs.session, append(slices.Clone(t.Held), l)
	if l.Exclusive {
		set = t.Held.With(l)
	}
	_, conflicts := locks.Conflict(slices.Values(t.Held), l)
	outdated := t.delegated || session == 0 || t.Lost.HasOwner(l) // The caller must look again.
	t.fs.mu.Unlock()
	if conflicts || outdated {
		return syscall.EAGAIN
	}
	return t.send(session, set, &filespb.SetLocks{Added: l.Message(), Claim: true}, install)
}

// send completes a request with a set of locks, and makes it in the session that has them. The caller holds storing.
func (t *lockTable) send(session files.Session, set locks.Set, r *filespb.SetLocks, install func(*filespb.Reply)) error {
	fs := t.fs
	r.Inode = uint64(t.file.inode)
	for _, l := range set {
		r.Locks = append(r.Locks, l.Message())
	}
	request := &filespb.Request{Session: uint64(session), Op: &filespb.Request_SetLocks{SetLocks: r}}
	fs.mu.Lock()
	before := t.stored
	if fs.session == session {
		t.stored = anything()
	}
	fs.mu.Unlock()
	_, err := fs.call(fs.ctx, request, func(reply *filespb.Reply) {
		t.stored, t.delegated = set, reply.Claimed
		if t.delegated {
			t.stored = anything()
		}
		install(reply)
	})
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if _, refused := err.(syscall.Errno); refused && fs.session == session {
		t.stored = before
	}
	return err
}

// inSync reports whether the name server has to learn nothing. The caller holds mu.
func (t *lockTable) inSync() bool { return t.delegated || slices.Equal(t.Held, t.stored) }

// store has the name server store no more than what is held. If that fails, maintain repeats it. The caller holds storing.
func (t *lockTable) store() {
	t.fs.mu.Lock()
	session, set, needed := t.fs.session, t.Held, !t.inSync()
	t.fs.mu.Unlock()
	if needed {
		_ = t.send(session, set, &filespb.SetLocks{}, func(*filespb.Reply) {})
	}
}

// sync is store for a caller that does not hold storing. If ctx ends first, it continues in the background.
func (t *lockTable) sync(ctx context.Context) error {
	t.fs.mu.Lock()
	needed := !t.inSync()
	t.fs.mu.Unlock()
	if !needed {
		return nil
	}
	return t.whileStoring(ctx, func() error {
		t.store()
		return nil
	})
}

// returnDelegation stores the held locks in place of the delegation, if the node has one.
func (t *lockTable) returnDelegation(ctx context.Context) error {
	t.fs.mu.Lock()
	t.delegated = false
	t.fs.mu.Unlock()
	return t.sync(ctx)
}

// delegationRecalled gives up a delegation in the background. The reply that grants it may still be on its way. The caller holds mu.
func (fs *FS) delegationRecalled(inode files.Inode) {
	if f := fs.files[inode]; f != nil && f.locks != nil {
		f.locks.returnDelegationSoon()
	}
}

// returnDelegationSoon is returnDelegation in a task of its own, after any call in flight. The caller holds mu.
func (t *lockTable) returnDelegationSoon() {
	t.users++
	t.fs.tasks.Go(func() {
		defer t.done()
		if t.storing.Acquire(t.fs.ctx) != nil {
			return
		}
		defer t.storing.Release()
		t.fs.mu.Lock()
		t.delegated = false
		t.fs.mu.Unlock()
		t.store()
	})
}

// maintain gives up a delegation that is no longer used, repeats a store that has failed, and drops a table that is empty.
// The caller holds mu.
func (t *lockTable) maintain(now time.Time) {
	idle := now.Sub(t.usedAt) >= delegationAge
	switch {
	case t.users > 0:
	case t.delegated && idle || !t.inSync():
		t.returnDelegationSoon()
	case idle && len(t.Holdings) == 0:
		t.file.locks = nil
		t.file.drop()
	}
}
