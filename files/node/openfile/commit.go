package openfile

import (
	"context"
	"syscall"

	"strake/files"
	"strake/files/node/attrs"
	"strake/files/node/connection"
	"strake/internal/errs"
	"strake/internal/plantedbug"
	"strake/proto/filespb"
)

// commitTries bounds the attempts of one commit. Each retry uses a new session or a new data volume.
const commitTries = 8

// commitAndWait commits in a task of its own, because the outcome must be known even if ctx ends. It returns the errors
// of ctx, and those of commit.
func (f *file) commitAndWait(ctx context.Context, stage filespb.Commit_Stage) error {
	return f.table.Tasks.Detached(ctx, f.busy, func() error { return f.commit(stage) })
}

// commit makes the changes durable and visible. After an error, the changes survive in the redo log if that
// is complete, and the file is then interrupted (interruption.go). Otherwise they are lost. The caller
// holds busy.
func (f *file) commit(stage filespb.Commit_Stage) error {
	defer f.saveLog()
	for try := 1; ; try++ {
		err := f.tryToCommit(stage)
		if err == nil {
			return nil
		}
		f.table.mu.Lock()
		f.interrupt(err)
		isLast := f.state() == failed || isRefusal(err) || files.Damaged(err) || try == commitTries
		if isLast && f.releasing != nil { // The other node may want the file in order to free its space.
			f.dropLock()
		}
		f.table.mu.Unlock()
		if f.settle(f.table.ctx) != nil || isLast || !f.isInterrupted() {
			return err
		}
		if f.table.RT.Sleep(f.table.ctx, connection.RetryDelay.Delay(try)) != nil {
			return err
		}
	}
}

// commitOrLose is commit for changes that must not be committed later. The caller holds busy.
func (f *file) commitOrLose(stage filespb.Commit_Stage) error {
	err := f.commit(stage)
	if err != nil && f.isInterrupted() {
		f.lose(err)
		_ = f.settle(f.table.ctx) // It fails only when the node is closed.
	}
	return err
}

func (f *file) tryToCommit(stage filespb.Commit_Stage) error {
	ctx := f.table.ctx
	if err := f.regain(ctx); err != nil {
		return err
	}
	if err := f.replay(ctx); err != nil {
		return err
	}
	if err := f.spillAs(ctx, !plantedbug.Is(plantedbug.CommitBeforeFlush)); err != nil {
		return err
	}
	if err := f.drain(ctx); err != nil {
		return err
	}
	return f.record(stage)
}

// record flushes the file's volumes, and has the name server record its changes. No write may be in flight.
func (f *file) record(stage filespb.Commit_Stage) error {
	r, removed := f.commitRequest(stage)
	if removed {
		f.noteRemoved()
		return nil
	}
	if r == nil {
		return nil
	}
	positions, err := f.flushVolumes()
	if err != nil {
		return err
	}
	r.Positions = positions
	err = f.sendCommit(r)
	switch err {
	case syscall.ESTALE:
		f.noteRemoved()
		return nil
	case syscall.ENOLCK:
		return connection.Expired()
	}
	return err
}

// sendCommit makes the request in the session that has the file's write lock.
func (f *file) sendCommit(r *filespb.Commit) error {
	t := f.table
	t.mu.Lock()
	session, locked := t.Conn.Session(), f.locked()
	t.mu.Unlock()
	if !locked {
		return connection.Expired()
	}
	f.logCommit(r, session)
	request := &filespb.Request{Session: uint64(session), Op: &filespb.Request_Commit{Commit: r}}
	_, err := t.Conn.Call(t.ctx, request, func(reply *filespb.Reply) { f.noteCommitted(r, reply) })
	if err == nil {
		return nil
	}
	f.logCommit(r, 0)
	t.mu.Lock()
	defer t.mu.Unlock()
	f.attempted = f.extents
	if err != syscall.ENOSPC { // Taking the lock again shows whether the commit has succeeded.
		f.dropLock()
	}
	return err
}

// commitRequest returns the request that commits the file, or nil if none is needed or possible.
func (f *file) commitRequest(stage filespb.Commit_Stage) (r *filespb.Commit, removed bool) {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.removed() || !f.needsCommit(stage) {
		return nil, f.removed()
	}
	r = &filespb.Commit{Inode: uint64(f.inode), Keep: f.truncatedAt, Size: f.attr.Size, Stage: stage, Release: f.releasing != nil}
	r.Deferred, r.Former = f.deferred.Set, f.deferred.Former
	r.Ctime = new(f.attr.Ctime)
	if f.touched {
		r.Mtime = new(f.attr.Mtime)
	}
	for _, e := range f.extents {
		if e.Dirty {
			r.Extents = append(r.Extents, e.Message())
		}
	}
	return r, false
}

// needsCommit reports whether there is anything to send to the name server at a stage (writing, closed or
// released). A file system in cache mode shows a file only once it knows that the file is closed, even if
// nothing was written. The caller holds mu.
func (f *file) needsCommit(stage filespb.Commit_Stage) bool {
	cacheAwaitsStage := f.table.IsCache && f.locked() && stage > f.stage
	return f.changed || cacheAwaitsStage
}

// flushVolumes makes the file's writes durable (invariant F3 of package files), and returns log positions
// that cover them.
func (f *file) flushVolumes() (positions []*filespb.VolumePosition, _ error) {
	for _, v := range f.wrote {
		at := v.Handle().Position() // A position from after the flush might cover other files' newer writes.
		if !plantedbug.Is(plantedbug.CommitBeforeFlush) {
			if err := v.Handle().Flush(f.table.ctx); err != nil {
				return nil, errs.Wrap(err, "flush inode %d", f.inode)
			}
		}
		positions = append(positions, &filespb.VolumePosition{Volume: uint64(v.Number()), Epoch: at.Epoch, Seq: at.Seq})
	}
	return positions, nil
}

// noteCommitted handles the reply to a commit. The caller holds mu.
func (f *file) noteCommitted(r *filespb.Commit, reply *filespb.Reply) {
	for i := range f.extents {
		f.extents[i].Dirty = false
	}
	f.table.Volumes.Learn(r.Positions)
	f.clearChanges()
	f.attr = attrs.Of(reply.Attr)
	f.owned = f.attr.Version
	f.stage = r.Stage
	if r.Release {
		f.dropLock()
		f.stale = f.attr.Version < f.newest
	}
	f.markCommitted()
	if f.log != nil {
		f.restartLog(f.log.Base.Since)
	}
	f.table.committed[f.inode] = f.attr
	delete(f.table.recent, f.inode)
}

// noteRemoved records that the file has lost its name. That is no failure: as on a local disk, the node keeps
// the changes for its handles until the last one is closed.
func (f *file) noteRemoved() {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.writeAccess = unlinked
	f.spills = 0
}

// clearChanges forgets the changes since the last commit, which are committed or lost. The caller holds mu.
func (f *file) clearChanges() {
	f.releaseVolumes()
	f.grow(-f.growth)
	f.changes = changes{truncatedAt: keepAll}
}

// releaseVolumes releases the volumes that the file has written to. It is called once the file has no dirty
// extents. The caller holds mu.
func (f *file) releaseVolumes() {
	f.table.Volumes.Release(f.wrote...)
	f.wrote = nil
}

// maintain commits a file that has had uncommitted changes for a while. In a cache it only frees
// overwritten blocks.
func (f *file) maintain() {
	t := f.table
	defer f.endMaintenance()
	if f.busy.Acquire(t.ctx) != nil {
		return
	}
	defer f.busy.Release()
	if t.IsCache {
		_ = f.settle(t.ctx) // It fails only when the node is closed.
		return
	}
	wasInterrupted := f.isInterrupted()
	err := f.commit(filespb.Commit_WRITING)
	if err != nil && f.isInterrupted() && !wasInterrupted {
		t.Log.Warn("a file cannot be committed now, so the node keeps its changes", "inode", f.inode, "err", err)
	}
}

func (f *file) endMaintenance() {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.maintaining = false
	f.since = f.table.RT.Now()
}
