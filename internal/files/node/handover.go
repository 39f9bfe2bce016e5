package node

import (
	"context"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/node/leasetime"
	"strake/internal/task"
)

// handover is what decides when a file's write lock is handed over. It is guarded by FS.mu.
type handover struct {
	activity leasetime.Activity[*Handle]
	call     *appendCall // of the last piece; nil once that is known to have ended

	asked *recall // nil unless a task is handing the file over
	// releasing is not nil while a commit that gives up the lock is in flight, and is closed after
	// it. Another node may already have changed the file.
	releasing chan struct{}
}

// recall is another node's wish for a file's write lock.
type recall struct {
	at    time.Time
	since files.Clock   // at which the name server gave this node the lock
	wake  chan struct{} // gets a signal when the file may be ready sooner
}

// UsesLeases reports whether any number of nodes may have a file open for writing. Otherwise an
// open for writing takes the file's write lock, and keeps it until the close.
func (fs *FS) UsesLeases() bool { return fs.shared && !fs.cache }

// watch is the task that learns what other nodes want of this one.
func (fs *FS) watch() {
	for fs.ctx.Err() == nil && !fs.Removed() {
		r := &filespb.Request{Session: uint64(fs.currentSession()), Op: &filespb.Request_Watch{Watch: &filespb.Watch{}}}
		reply, _, err := fs.send(fs.ctx, r)
		if err != nil {
			_ = fs.cfg.RT.Sleep(fs.ctx, heartbeatInterval) // The heartbeats meet the same error, and deal with it.
			continue
		}
		fs.mu.Lock()
		for _, wanted := range reply.Wanted {
			if wanted.Claim {
				fs.delegationRecalled(files.Inode(wanted.Inode))
			} else {
				fs.leaseRecalled(files.Inode(wanted.Inode), files.Clock(wanted.Since))
			}
		}
		fs.mu.Unlock()
	}
}

// leaseRecalled starts to hand a file over, which the node may have closed already. The caller
// holds mu.
func (fs *FS) leaseRecalled(inode files.Inode, since files.Clock) {
	f := fs.hold(inode)
	if f.asked != nil {
		f.asked.since = max(f.asked.since, since)
		f.drop()
		return
	}
	asked := &recall{at: fs.cfg.RT.Now(), since: since, wake: make(chan struct{}, 1)}
	f.asked = asked
	started := fs.tasks.Go(func() { f.handOver(asked) })
	if !started {
		f.drop()
	}
}

// handOver gives up the write lock between two changes, as soon as the file is ready for that. It
// drops one reference.
func (f *file) handOver(asked *recall) {
	fs := f.fs
	defer f.unhold()
	for f.busy.Acquire(fs.ctx) == nil {
		f.yield(fs.cfg.RT.Now())
		fs.mu.Lock()
		var wait time.Duration
		over := f.asked != asked
		if !over {
			wait = f.readyAt().Sub(fs.cfg.RT.Now())
		}
		if f.call != nil && f.call.ended != nil {
			wait = max(wait, leasetime.PieceWait) // The end of the call wakes the task.
		}
		fs.mu.Unlock()
		f.busy.Release()
		if over {
			return
		}
		task.WaitFor(fs.ctx, fs.cfg.RT, asked.wake, wait)
	}
}

// yield gives up the write lock if another node has asked for it, and the file was ready at some
// time. The caller holds busy.
func (f *file) yield(at time.Time) {
	f.fs.mu.Lock()
	due := f.asked != nil && !f.readyAt().After(at)
	if due && f.locked && f.call != nil {
		f.watchCall()
		due = false
	}
	f.fs.mu.Unlock()
	if due {
		f.release()
	}
}

// readyAt returns the time from which a file that is wanted can be handed over. The caller holds
// mu.
func (f *file) readyAt() (ready time.Time) {
	if !f.locked {
		return ready
	}
	return f.activity.ReadyAt(f.asked.at)
}

// release commits the file and gives up its write lock. If that fails, a heartbeat gives it up. The
// caller holds busy.
func (f *file) release() {
	fs := f.fs
	fs.mu.Lock()
	since := f.asked.since
	f.wakeHandOver()
	f.activity.HandedOver()
	f.call, f.asked = nil, nil
	if f.locked && f.changed {
		f.releasing = make(chan struct{})
		fs.mu.Unlock()
		_ = f.commit(filespb.Commit_WRITING) // The handles get the error.
		fs.mu.Lock()
		defer fs.mu.Unlock()
		close(f.releasing)
		f.releasing = nil
		return
	}
	mayBeNew := !f.locked && fs.creating > 0 // The reply that gives the node this file may be on its way.
	f.locked = false
	fs.mu.Unlock()
	if !mayBeNew {
		r := &filespb.Release{Inode: uint64(f.inode), Since: uint64(since)}
		_, _ = fs.call(fs.ctx, &filespb.Request{Op: &filespb.Request_Release{Release: r}}, nil)
	}
}

// exclusive reports whether no other node can have changed the file, or can change it now. The
// caller holds mu.
func (f *file) exclusive() bool { return f.locked && f.releasing == nil }

// awaitRelease waits until no commit that gives up the lock is in flight.
func (f *file) awaitRelease(ctx context.Context) error {
	f.fs.mu.Lock()
	releasing := f.releasing
	f.fs.mu.Unlock()
	if releasing == nil {
		return nil
	}
	return f.fs.cfg.RT.Wait(ctx, releasing)
}

// noteChanged records the end of a change that had arrived at some time.
// piece is the length of an append that may continue in another call, and otherwise 0.
func (f *file) noteChanged(arrived time.Time, piece int) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	sooner := f.activity.Changed(arrived, f.fs.cfg.RT.Now(), piece)
	if sooner {
		f.wakeHandOver()
	}
}

// keep makes the file stay on the node for some time, or until the handle is closed. The caller holds mu.
func (h *Handle) keep(d time.Duration) {
	h.f.activity.Keep(h, h.f.fs.cfg.RT.Now(), d, h.f.asked != nil)
}

// stopKeeping undoes keep. The caller holds mu.
func (h *Handle) stopKeeping() {
	f := h.f
	f.activity.StopKeeping(h)
	f.wakeHandOver()
}

// wakeHandOver has the task that hands the file over look at it again. The caller holds mu.
func (f *file) wakeHandOver() {
	if f.asked != nil {
		task.Notify(f.asked.wake)
	}
}
