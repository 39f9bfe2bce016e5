package node

import (
	"context"
	"syscall"
	"time"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/planted"
)

// lockWait is how long an open waits for a node that is alive and keeps a file's write lock. That covers the time
// from its close to its next heartbeat.
const lockWait = 2 * time.Second

// lock takes the file's write lock, unless the node has it. The caller holds busy.
//
// A cache gives a complete file a new inode, and the lock is that inode's. lock then fails with ESTALE, after it
// has passed the reply to renumbered under mu. If renumbered is nil, the next heartbeat releases the lock.
func (f *file) lock(ctx context.Context, truncate bool, renumbered func(*filespb.Reply)) error {
	fs := f.fs
	install := func(reply *filespb.Reply) {
		if files.Inode(reply.Attr.Inode) == f.inode {
			f.tookLock(reply)
			return
		}
		delete(fs.recent, f.inode)
		if renumbered != nil {
			renumbered(reply)
		}
	}
	wait := lockWaiter{fs: fs}
	for {
		fs.mu.Lock()
		held := (f.locked || f.removed) && !f.stale && !f.lockMayHaveExpired()
		since := f.knownVersion()
		fs.mu.Unlock()
		if held {
			return nil
		}
		reply, err := fs.call(ctx, lockRequest(f.inode, since, truncate), install)
		switch {
		case err == nil && files.Inode(reply.Attr.Inode) != f.inode:
			return syscall.ESTALE
		case err == nil && reply.OnlyChanges && f.lacksExtents():
			// The changes did not add up to the file. The next attempt asks for all extents.
		case err != syscall.EBUSY:
			return err
		case fs.UsesLeases() && (reply.Holder == nil || reply.Holder.TakesTurns): // The name server has kept the node's place.
			wait.queued(reply.Holder, f.inode)
		default:
			if err := wait.pause(ctx, reply.Holder, "inode", f.inode); err != nil {
				return err
			}
		}
	}
}

// lockMayHaveExpired reports whether a first change should have the name server confirm the lock.
// After a pause, it could otherwise build on a version that another node has replaced, and be lost.
// The caller holds mu.
func (f *file) lockMayHaveExpired() bool {
	return f.locked && !f.changed && f.fs.UsesLeases() && f.fs.cfg.RT.Now().Sub(f.fs.renewedAt) > sessionDoubt
}

// acquireLease is lock for a change through a handle. The caller holds busy.
func (f *file) acquireLease(ctx context.Context) error {
	err := f.lock(ctx, false, nil)
	if err != syscall.ESTALE || !f.fs.UsesLeases() {
		return err
	}
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.interrupted != nil && !f.removed { // The blocks under the log may have been freed.
		f.fail(errConflict())
	}
	f.keepRemoved()
	return nil
}

// keepRemoved lets the node change a file that has no name. That needs no lock, because the file is this node's alone.
// The caller holds mu.
func (f *file) keepRemoved() {
	f.removed = true
	f.locked = false
	f.stale = false
}

// tookLock takes the reply that grants the file's write lock. The caller holds mu.
func (f *file) tookLock(reply *filespb.Reply) {
	version := files.Clock(reply.Attr.Version)
	f.newest = 0 // no version is newer than the one that comes with the lock
	if f.interrupted != nil {
		f.reconcile(reply)
	}
	if f.writers > 0 && f.owned != version && !f.fs.UsesLeases() {
		f.failWriters(errs.New(errs.LeaseLost, "", "another node has written the file while this one had no session").WithHint("open the file again"))
	}
	f.locked = true
	f.owned = version
	f.stage = filespb.Commit_WRITING
	if planted.Is(planted.TurnOnOldContent) && f.loaded() && !f.stale {
		return
	}
	f.load(reply)
}

// lockWaiter paces the attempts to get a lock that another node has.
type lockWaiter struct {
	fs     *FS
	tries  int
	since  files.Clock // the clock at which the holder took the lock
	until  time.Time   // when to give up on that holder
	logged bool
}

// pause waits before the next attempt. It fails with EBUSY once one holder has kept the lock for lockWait, and
// logs that with the given attributes. An unresponsive holder is waited for until its session ends.
func (w *lockWaiter) pause(ctx context.Context, holder *filespb.LockHolder, logged ...any) error {
	rt := w.fs.cfg.RT
	now := rt.Now()
	w.tries++
	since := files.Clock(holder.GetSince())
	newHolder := w.tries == 1 || since != w.since
	switch {
	case newHolder || holder.GetSilent():
		w.since, w.until = since, now.Add(lockWait)
	case now.After(w.until):
		w.fs.cfg.Log.Warn("a file is open for writing on another node", append(logged, "node", holder.GetOwner())...)
		return syscall.EBUSY
	}
	return rt.Sleep(ctx, min(retryDelay.Delay(w.tries), heartbeatGap))
}

// queued logs a wait for a write lease once, if the holder has stopped answering.
func (w *lockWaiter) queued(holder *filespb.LockHolder, inode files.Inode) {
	if holder.GetSilent() && !w.logged {
		w.logged = true
		w.fs.cfg.Log.Warn("a write waits for the session of an unresponsive node to end", "inode", inode, "node", holder.Owner)
	}
}
