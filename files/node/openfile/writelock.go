package openfile

import (
	"context"
	"syscall"

	"strake/files"
	"strake/files/node/connection"
	"strake/internal/errs"
	"strake/internal/plantedbug"
	"strake/proto/filespb"
)

// lock takes the file's write lock, unless the node has it. The caller holds busy.
//
// A cache gives a complete file a new inode, and the lock is that inode's. lock then fails with ESTALE, after it
// has passed the reply to renumbered under mu. If renumbered is nil, the next heartbeat releases the lock.
func (f *file) lock(ctx context.Context, truncate bool, renumbered func(*filespb.Reply)) error {
	t := f.table
	install := func(reply *filespb.Reply) {
		if files.Inode(reply.Attr.Inode) == f.inode {
			f.tookLock(reply)
			return
		}
		delete(t.recent, f.inode)
		if renumbered != nil {
			renumbered(reply)
		}
	}
	wait := t.Conn.LockWaiter()
	for {
		t.mu.Lock()
		held := f.writeAccess != noAccess && !f.stale && !f.lockMayHaveExpired()
		since := f.knownVersion()
		t.mu.Unlock()
		if held {
			return nil
		}
		reply, err := t.Conn.Call(ctx, connection.LockRequest(f.inode, since, truncate), install)
		switch {
		case err == nil && files.Inode(reply.Attr.Inode) != f.inode:
			return syscall.ESTALE
		case err == nil && reply.OnlyChanges && f.lacksExtents():
			// The changes did not add up to the file. The next attempt asks for all extents.
		case err != syscall.EBUSY:
			return err
		case t.UsesLeases() && (reply.Holder == nil || reply.Holder.TakesTurns): // The node keeps its place in the queue.
			wait.Queued(reply.Holder, f.inode)
		default:
			if err := wait.Pause(ctx, reply.Holder, "inode", f.inode); err != nil {
				return err
			}
		}
	}
}

// lockMayHaveExpired reports whether the node should confirm its lock with the name server before a file's
// first uncommitted change. After a pause, the change could otherwise build on a version that another node
// has replaced, and be lost. The caller holds mu.
func (f *file) lockMayHaveExpired() bool {
	return f.locked() && !f.changed && f.table.UsesLeases() && f.table.Conn.MayHaveExpired()
}

// acquireLease is lock for a change through a handle. The caller holds busy.
func (f *file) acquireLease(ctx context.Context) error {
	err := f.lock(ctx, false, nil)
	if err != syscall.ESTALE || !f.table.UsesLeases() {
		return err
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.interrupted != nil && !f.removed() { // The blocks under the log may have been freed.
		f.fail(errConflict())
	}
	f.keepRemoved()
	return nil
}

// keepRemoved lets the node change a file that has no name. That needs no lock, because the file is this node's alone.
// The caller holds mu.
func (f *file) keepRemoved() {
	f.writeAccess = unlinked
	f.stale = false
}

// tookLock handles the reply that grants the file's write lock. The caller holds mu.
func (f *file) tookLock(reply *filespb.Reply) {
	version := files.Clock(reply.Attr.Version)
	if t := f.table; t.creating > 0 {
		t.lockedAt[f.inode] = files.Clock(reply.Clock)
	}
	f.newest = 0 // no version is newer than the one that comes with the lock
	if f.interrupted != nil {
		f.reconcile(reply)
	}
	if f.writers > 0 && f.owned != version && !f.table.UsesLeases() {
		f.failWriters(errs.New(errs.LeaseLost, "", "another node has written the file while this one had no session").WithHint("open the file again"))
	}
	f.gainLock()
	f.owned = version
	f.stage = filespb.Commit_WRITING
	if plantedbug.Is(plantedbug.TurnOnOldContent) && f.loaded() && !f.stale {
		return
	}
	f.load(reply)
}
