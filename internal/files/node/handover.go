package node

import (
	"context"
	"slices"
	"time"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/task"
)

// A node that has a file's write lock hands it over when another node asks for it. It first waits
// for these times.
const (
	// saveTime is how long a file stays with the program that has created or truncated it, unless
	// that closes it. Nodes that save the same file at once therefore leave one whole version.
	saveTime = 2 * time.Second
	// A file counts as idle after idleAfter without a change. One that never is stays for
	// streamTime, which is long enough to make the cost of the handover small.
	idleAfter  = 3 * time.Millisecond
	streamTime = 200 * time.Millisecond
	// pieceWait is how long the node waits for a likely next piece of an append. That covers the
	// kernels on which Piece.AwaitEnd does not wait.
	pieceWait = 500 * time.Millisecond
	// Pieces of more than bulkPiece bytes may follow each other without end, and keep the file for
	// bulkTime at most.
	bulkPiece = 512 << 10
	bulkTime  = 750 * time.Millisecond
)

// handover is what decides when a file's write lock is handed over. It is guarded by FS.mu.
type handover struct {
	// keepers are the handles that have created or truncated the file, or that evacuate it.
	// While there is one, the lock is not handed over before keptUntil.
	keepers   []*Handle
	keptUntil time.Time
	changedAt time.Time   // when the last change ended
	streaming bool        // the last change followed the one before it at once
	piece     int         // the size of the last change if it was a piece that more may follow, and otherwise 0
	call      *appendCall // of the last piece; nil once that is known to have ended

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
			wait = max(wait, pieceWait) // The end of the call wakes the task.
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
	if len(f.keepers) > 0 {
		ready = f.keptUntil
	}
	if f.streaming {
		ready = later(ready, earlier(f.changedAt.Add(idleAfter), f.asked.at.Add(streamTime)))
	}
	switch nextPiece := f.changedAt.Add(pieceWait); {
	case f.piece > bulkPiece:
		ready = later(ready, earlier(nextPiece, f.asked.at.Add(bulkTime)))
	case f.piece > 0:
		ready = later(ready, nextPiece)
	}
	return ready
}

func earlier(a, b time.Time) time.Time {
	if a.Before(b) {
		return a
	}
	return b
}

func later(a, b time.Time) time.Time {
	if a.After(b) {
		return a
	}
	return b
}

// release commits the file and gives up its write lock. If that fails, a heartbeat gives it up. The
// caller holds busy.
func (f *file) release() {
	fs := f.fs
	fs.mu.Lock()
	since := f.asked.since
	f.wakeHandOver()
	f.handover = handover{changedAt: f.changedAt}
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
	if f.piece > 0 {
		f.wakeHandOver()
	}
	f.streaming = arrived.Sub(f.changedAt) < idleAfter
	f.changedAt = f.fs.cfg.RT.Now()
	f.piece = piece
}

// keep makes the file stay on the node for some time, or until the handle is closed. Programs that
// follow each other without end must not keep it from a node that has asked. The caller holds mu.
func (h *Handle) keep(d time.Duration) {
	f := h.f
	keptFromAnotherNode := f.asked != nil && len(f.keepers) > 0
	isEvacuation := d > saveTime
	if !keptFromAnotherNode || isEvacuation {
		f.keptUntil = later(f.keptUntil, f.fs.cfg.RT.Now().Add(d))
	}
	if !slices.Contains(f.keepers, h) {
		f.keepers = append(f.keepers, h)
	}
}

// stopKeeping undoes keep. The caller holds mu.
func (h *Handle) stopKeeping() {
	f := h.f
	f.keepers = slices.DeleteFunc(f.keepers, func(other *Handle) bool { return other == h })
	f.wakeHandOver()
}

// wakeHandOver has the task that hands the file over look at it again. The caller holds mu.
func (f *file) wakeHandOver() {
	if f.asked != nil {
		task.Notify(f.asked.wake)
	}
}
