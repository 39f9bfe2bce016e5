package openfile

import (
	"context"
	"time"

	"strake/files"
	"strake/files/node/leasetime"
	"strake/internal/task"
	"strake/proto/filespb"
)

// handover is the state that decides when a file's write lock is handed over. It is guarded by Table.mu.
type handover struct {
	activity leasetime.Activity[*Handle]
	call     *appendCall // the system call of the last piece; nil once it is known to have ended

	asked *recall // nil unless a task is handing the file over
	// releasing is not nil while a commit that gives up the lock is in flight, and is closed after
	// it. Another node may already have changed the file.
	releasing chan struct{}
}

// recall is another node's request for a file's write lock.
type recall struct {
	at    time.Time
	since files.Clock   // the clock at which the name server gave this node the lock
	wake  chan struct{} // gets a signal when the file may be ready sooner
}

// UsesLeases reports whether any number of nodes may have a file open for writing. Otherwise an
// open for writing takes the file's write lock, and keeps it until the close.
func (t *Table) UsesLeases() bool { return t.Conn.SharesLocks() && !t.IsCache }

// LeaseRecalled starts to hand a file over, which the node may have closed already. The caller
// holds mu.
func (t *Table) LeaseRecalled(inode files.Inode, since files.Clock) {
	f := t.hold(inode)
	if f.asked != nil {
		f.asked.since = max(f.asked.since, since)
		f.drop()
		return
	}
	asked := &recall{at: t.RT.Now(), since: since, wake: make(chan struct{}, 1)}
	f.asked = asked
	started := t.Tasks.Go(func() { f.handOver(asked) })
	if !started {
		f.drop()
	}
}

// handOver gives up the write lock between two changes, as soon as the file is ready for that. It
// drops one reference.
func (f *file) handOver(asked *recall) {
	t := f.table
	defer f.unhold()
	for f.busy.Acquire(t.ctx) == nil {
		f.releaseIfDue(t.RT.Now())
		t.mu.Lock()
		var wait time.Duration
		over := f.asked != asked
		if !over {
			wait = f.readyAt().Sub(t.RT.Now())
		}
		if f.call != nil && f.call.ended != nil {
			wait = max(wait, leasetime.PieceWait) // The end of the call wakes the task.
		}
		t.mu.Unlock()
		f.busy.Release()
		if over {
			return
		}
		task.WaitFor(t.ctx, t.RT, asked.wake, wait)
	}
}

// releaseIfDue gives up the write lock if another node has asked for it, and the file was ready at the
// given time. The caller holds busy.
func (f *file) releaseIfDue(at time.Time) {
	f.table.mu.Lock()
	due := f.asked != nil && !f.readyAt().After(at)
	if due && f.locked() && f.call != nil {
		f.watchCall()
		due = false
	}
	f.table.mu.Unlock()
	if due {
		f.release()
	}
}

// readyAt returns the time from which a recalled write lock can be handed over. The caller holds
// mu.
func (f *file) readyAt() (ready time.Time) {
	if !f.locked() {
		return ready
	}
	return f.activity.ReadyAt(f.asked.at)
}

// release commits the file and gives up its write lock. If that fails, a heartbeat gives it up. The
// caller holds busy.
func (f *file) release() {
	t := f.table
	t.mu.Lock()
	since := f.asked.since
	f.wakeHandOver()
	f.activity.HandedOver()
	f.call, f.asked = nil, nil
	if f.locked() && f.changed {
		f.releasing = make(chan struct{})
		t.mu.Unlock()
		_ = f.commit(filespb.Commit_WRITING) // The handles get the error.
		t.mu.Lock()
		defer t.mu.Unlock()
		close(f.releasing)
		f.releasing = nil
		return
	}
	mayBeNew := !f.locked() && t.creating > 0 // The reply that gives the node this file may be in flight.
	f.dropLock()
	t.mu.Unlock()
	if !mayBeNew {
		r := &filespb.Release{Inode: uint64(f.inode), Since: uint64(since)}
		_, _ = t.Conn.Call(t.ctx, &filespb.Request{Op: &filespb.Request_Release{Release: r}}, nil)
	}
}

// exclusive reports whether no other node can have changed the file, or can change it now. The
// caller holds mu.
func (f *file) exclusive() bool { return f.locked() && f.releasing == nil }

// awaitRelease waits until no commit that gives up the lock is in flight.
func (f *file) awaitRelease(ctx context.Context) error {
	f.table.mu.Lock()
	releasing := f.releasing
	f.table.mu.Unlock()
	if releasing == nil {
		return nil
	}
	return f.table.RT.Wait(ctx, releasing)
}

// noteChanged records the end of a change that arrived at the given time.
// piece is the length of an append that may continue in another call, and otherwise 0.
func (f *file) noteChanged(arrived time.Time, piece int) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	sooner := f.activity.Changed(arrived, f.table.RT.Now(), piece)
	if sooner {
		f.wakeHandOver()
	}
}

// keep holds on to the file's write lease for d, or until the handle is closed. The caller holds mu.
func (h *Handle) keep(d time.Duration) {
	h.f.activity.Keep(h, h.f.table.RT.Now(), d, h.f.asked != nil)
}

// stopKeeping undoes keep. The caller holds mu.
func (h *Handle) stopKeeping() {
	f := h.f
	f.activity.StopKeeping(h)
	f.wakeHandOver()
}

// wakeHandOver wakes the handover task, so that it checks the file again. The caller holds mu.
func (f *file) wakeHandOver() {
	if f.asked != nil {
		task.Notify(f.asked.wake)
	}
}

// Keep takes the file's write lock, and keeps it for some time or until the handle is closed.
func (h *Handle) Keep(ctx context.Context, d time.Duration) error {
	return h.change(ctx, 0, func() error {
		h.f.table.mu.Lock()
		defer h.f.table.mu.Unlock()
		h.keep(d)
		return nil
	})
}
