package node

import (
	"context"
	"syscall"

	"strake/internal/errs"
	"strake/internal/files/filespb"
	"strake/internal/planted"
)

// fail records that uncommitted changes are lost. The caller holds mu.
func (f *file) fail(err error) {
	if f.failure == nil {
		f.failure = err
	}
}

// failWriters makes the handles that are open for writing fail from now on. The caller holds mu.
func (f *file) failWriters(err error) {
	f.failures++
	f.lastErr, f.failedWriters = err, f.writers
}

// drain waits for the writes in flight, and returns the file's failure. The caller holds busy.
func (f *file) drain(ctx context.Context) (failure error) {
	for flying := 1; ; {
		f.fs.locked(func() {
			if flying = f.flying; flying > 0 {
				return
			}
			for _, e := range f.dropped {
				f.fs.abandon(e.volume, e.address, e.count)
			}
			for _, v := range f.wrote {
				if err := v.handle.Err(); err != nil {
					f.fail(errs.Wrap(err, "write inode %d", f.inode))
				}
			}
			f.dropped, failure = nil, f.failure
		})
		if flying == 0 {
			return failure
		}
		if err := f.fs.cfg.RT.Wait(ctx, f.landed); err != nil {
			return err
		}
	}
}

// settle is drain that handles a failure: it drops the changes since the last commit. It returns only the
// errors of ctx. The caller holds busy.
func (f *file) settle(ctx context.Context) error {
	err := f.drain(ctx)
	var failed bool
	if f.fs.locked(func() { failed = f.failure != nil && f.flying == 0 }); !failed {
		return err
	}
	_, free := f.takeBuffer()
	free()
	f.fs.locked(func() {
		f.fs.cfg.Log.Error("a file's uncommitted changes are lost", "inode", f.inode, "err", f.failure)
		f.failWriters(f.failure)
		f.failure = nil
		f.forget()
	})
	return nil
}

// forget returns to the last commit, and gives up the dirty extents and the lock. No write may be in flight. The caller holds mu.
func (f *file) forget() {
	for _, e := range append(f.dropped, f.extents...) {
		if e.dirty {
			f.fs.abandon(e.volume, e.address, e.count)
		}
	}
	if f.changed {
		delete(f.fs.recent, f.inode) // an open must not return to the time before changes that others have seen
	}
	f.clean()
	f.extents, f.attr.Size, f.attr.Blocks, f.committed.forked = f.committed.extents, f.committed.size, f.committed.blocks, false
	f.dropped, f.stale, f.locked, f.removed = nil, true, false, false
	f.renew()
}

// clean resets what describes the changes since the last commit. The caller holds mu.
func (f *file) clean() {
	for _, v := range f.wrote {
		f.fs.release(v)
	}
	f.grow(-f.growth)
	f.changed, f.touched, f.keep, f.spills, f.wrote = false, false, keepAll, 0, nil
}

// commitAndWait commits in a task of its own, because the outcome must be known even if ctx ends. It returns the errors
// of ctx, and the failure if there was one.
func (f *file) commitAndWait(ctx context.Context, stage filespb.Commit_Stage) error {
	return f.detached(ctx, func() error { return f.commit(stage) })
}

// detached runs work with busy held, and waits for it until ctx ends.
func (f *file) detached(ctx context.Context, work func() error) error {
	fs, done := f.fs, make(chan struct{})
	var err error
	started := fs.tasks.Go(func() {
		defer close(done)
		if err = f.busy.Acquire(fs.ctx); err == nil {
			defer f.busy.Release()
			err = work()
		}
	})
	if !started {
		return errs.New(errs.Closed, "", "the file system is closed")
	}
	if ended := fs.cfg.RT.Wait(ctx, done); ended != nil {
		return ended
	}
	return err
}

// commit makes the changes durable and visible. After an error they are lost. The caller holds busy.
func (f *file) commit(stage filespb.Commit_Stage) error {
	fs := f.fs
	err := f.spillAs(fs.ctx, !planted.Is(planted.CommitBeforeFlush))
	if err == nil {
		err = f.drain(fs.ctx)
	}
	if err == nil {
		if err = f.send(stage); err == syscall.ESTALE {
			fs.locked(func() { f.removed, f.locked, f.spills = true, false, 0 })
			return nil
		}
	}
	if err != nil {
		fs.locked(func() { f.fail(err) })
		_ = f.settle(fs.ctx) // it fails only when the FS is closed
	}
	return err
}

// send flushes the file's volumes, and has the name server record its changes.
func (f *file) send(stage filespb.Commit_Stage) error {
	fs := f.fs
	r, removed := f.changes(stage)
	if removed {
		return syscall.ESTALE
	}
	if r == nil {
		return nil
	}
	for _, v := range f.wrote {
		at := v.handle.Position()
		if !planted.Is(planted.CommitBeforeFlush) {
			if err := v.handle.Flush(fs.ctx); err != nil {
				return errs.Wrap(err, "flush inode %d", f.inode)
			}
		}
		r.Positions = append(r.Positions, &filespb.VolumePosition{Volume: v.number, Epoch: at.Epoch, Seq: at.Seq})
	}
	_, err := fs.call(fs.ctx, &filespb.Request{Op: &filespb.Request_Commit{Commit: r}}, func(reply *filespb.Reply) {
		for i := range f.extents {
			f.extents[i].dirty = false
		}
		fs.learn(r.Positions)
		f.clean()
		f.attr, f.owned, f.stage = attrOf(reply.Attr), reply.Attr.Version, stage
		fs.committed[f.inode] = f.attr
		delete(fs.recent, f.inode)
		f.markCommitted()
	})
	if err == syscall.ENOLCK {
		return errExpired()
	}
	return err
}

// changes returns the request that commits the file, or nil if none is needed.
func (f *file) changes(stage filespb.Commit_Stage) (r *filespb.Commit, removed bool) {
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.removed || !f.needsCommit(stage) {
		return nil, f.removed
	}
	r = &filespb.Commit{Inode: f.inode, Keep: f.keep, Size: f.attr.Size, Stage: stage}
	if f.touched {
		r.Mtime = new(f.attr.Mtime)
	}
	for _, e := range f.extents {
		if e.dirty {
			r.Extents = append(r.Extents, &filespb.Extent{Block: e.block, Count: e.count, Volume: e.volume, Address: e.address})
		}
	}
	return r, false
}

// needsCommit reports whether the name server has to be told of a stage. The caller holds mu.
func (f *file) needsCommit(stage filespb.Commit_Stage) bool {
	return f.changed || f.locked && f.fs.cache && stage > f.stage
}

// maintain commits a file that has been changed for a while. In a cache it only gives up overwritten blocks.
func (f *file) maintain() {
	fs := f.fs
	defer fs.locked(func() { f.maintaining, f.since = false, fs.cfg.RT.Now() })
	if f.busy.Acquire(fs.ctx) != nil {
		return
	}
	defer f.busy.Release()
	if fs.cache {
		_ = f.settle(fs.ctx) // the FS is closed
	} else {
		_ = f.commit(filespb.Commit_WRITING) // the handles get the error
	}
}
