package openfile

import (
	"context"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/files/redo"
	"strake/internal/call"
	"strake/proto/filespb"
)

// This file keeps a file's redo log up to date. interruption.go and adopt.go use the log.

const (
	// While a node's logs have more than maxLogged bytes together, each may grow only to guaranteedLogBytes.
	maxLogged          = 64 << 20
	guaranteedLogBytes = 128 << 10
	// A program counts as writing lines of text if its writes have at most lineBytes on average. Its file
	// is committed as soon as the log has no room for longLine, so that it never outgrows the log.
	lineBytes = 1 << 10
	longLine  = 64 << 10
)

// logged is a file's redo log. A change needs both busy and Table.mu, and a read needs either one.
type logged struct {
	// log is nil before the first change, after the last writer, and always in a cache.
	log *redo.Log
	// logBytes is its part of Table.logBytes. It is guarded by busy alone.
	logBytes int
	// inherited is the last append of the process that has crashed, if there is one.
	inherited redo.Receipt
}

// canRedo reports whether the log has all uncommitted changes. The caller holds busy or mu.
func (f *file) canRedo() bool { return f.log != nil && !f.log.Incomplete }

// beginLog starts a new log if the file needs one. It must be called before a change. The caller holds busy
// and mu, and has taken the write lock.
func (f *file) beginLog() {
	if !f.changed && !f.table.IsCache && (!f.canRedo() || f.log.Base.Version != f.owned) {
		f.restartLog(f.owned)
	}
}

// restartLog begins an empty log. since is as in redo.Base. The caller holds busy and mu.
func (f *file) restartLog(since files.Clock) {
	var last redo.Receipt
	if f.log != nil {
		last = f.log.Receipt
	}
	f.log = redo.New(redo.Base{Version: f.owned, Since: since, Size: f.attr.Size}, last)
}

// logFits reports whether the log can take a change of the given size. The caller holds busy.
func (f *file) logFits(bytes int) bool {
	nodeHasRoom := f.log.Bytes+bytes <= guaranteedLogBytes || f.table.logBytes.Load()+int64(bytes) <= maxLogged
	return nodeHasRoom && f.log.Fits(bytes)
}

// commitLines commits early if a mount's program makes small writes (see lineBytes) and the redo log is
// nearly full, so that the log restarts instead of overflowing. The commit costs little compared with the
// many write requests that have filled the log. The caller holds busy.
func (f *file) commitLines(ctx context.Context) {
	id, _ := call.CallerOf(ctx)
	if id.Request == 0 || !f.canRedo() || f.logFits(longLine) || f.log.Bytes > f.log.Changes*lineBytes {
		return
	}
	f.table.mu.Lock()
	removed := f.removed()
	f.table.mu.Unlock()
	if !removed {
		_ = f.commit(filespb.Commit_WRITING) // The change that follows gets the error if it matters.
	}
}

// reserveLog must be called before a change of the given size. If the change does not fit, the file drops
// its log until the next commit. If earlier changes exist only in the log and cannot be replayed,
// reserveLog fails instead. The caller holds busy.
func (f *file) reserveLog(ctx context.Context, bytes int) error {
	f.table.mu.Lock()
	f.beginLog()
	f.table.mu.Unlock()
	if !f.canRedo() || f.logFits(bytes) {
		return nil
	}
	if err := f.replay(ctx); err != nil {
		return err
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if f.interrupted == nil {
		f.log.Drop()
	}
	return f.interrupted
}

// stamp describes the change that has just been made. The caller holds mu.
func (f *file) stamp(ctx context.Context) redo.Stamp {
	id, _ := call.CallerOf(ctx)
	return redo.Stamp{Thread: id.Author(), Ctime: f.attr.Ctime, Mtime: f.attr.Mtime}
}

// logWrite records a write that has been made. The caller holds busy.
func (f *file) logWrite(ctx context.Context, p []byte, off uint64, atEnd bool) {
	if f.log == nil || len(p) == 0 {
		return
	}
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	f.log.Write(p, off, f.stamp(ctx))
	if f.interrupted != nil {
		f.recountBlocks()
	}
	if id, _ := call.CallerOf(ctx); atEnd && id.Request != 0 {
		f.log.Acknowledge(redo.Receipt{Request: id.Request, Offset: off, Length: uint64(len(p))})
	}
}

// receipt detects an append that a crashed process has already applied, and returns its recorded result, so
// that the repeated request does not append twice. Only the result of the last request is known. An older
// request can still be unanswered only if it is a piece of an asynchronous append, and it then fails. The
// caller holds busy.
func (f *file) receipt(ctx context.Context) (r redo.Receipt, found bool, err error) {
	switch id, _ := call.CallerOf(ctx); {
	case id.Request == 0 || id.Request > f.inherited.Request:
		return r, false, nil
	case id.Request < f.inherited.Request:
		return r, true, errCrashed()
	}
	return f.inherited, true, nil
}

// logAttributes records which attributes the next commit sets. The caller holds busy and mu.
func (f *file) logAttributes(ctx context.Context) {
	if !f.changed || !f.canRedo() || f.removed() {
		return
	}
	pending := &filespb.Commit{Deferred: f.deferred.Set, Former: f.deferred.Former}
	if f.touched {
		pending.Mtime = new(f.attr.Mtime)
	}
	encoded, _ := proto.Marshal(pending) // It has no text that could be invalid.
	f.log.SetAttributes(encoded, f.stamp(ctx))
}

// logCommit records a commit before it is sent (invariant R3 of package redo), or, if session is 0, a
// commit that has failed. The caller holds busy.
func (f *file) logCommit(r *filespb.Commit, session files.Session) {
	if !f.canRedo() {
		return
	}
	defer f.saveLog()
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	c := redo.Commit{Session: session, Mtime: f.attr.Mtime}
	if len(r.Extents) > 0 {
		c.Volume, c.Address = files.VolumeNumber(r.Extents[0].Volume), files.Address(r.Extents[0].Address)
	}
	f.log.Commit(c)
}

// saveLog passes the log to Config.SaveLog if it has new records. It must be called before a change
// returns. The caller holds busy, but not mu.
func (f *file) saveLog() {
	if f.log == nil {
		return
	}
	f.countLog(f.log.Bytes)
	encoded, saved := f.log.Unsaved()
	if save := f.table.SaveLog; save != nil && saved < len(encoded) {
		save(f.inode, encoded, saved)
	}
}

func (f *file) countLog(bytes int) {
	f.table.logBytes.Add(int64(bytes - f.logBytes))
	f.logBytes = bytes
}

// endLog removes the log of a file whose last writer has been closed. The caller holds busy.
func (f *file) endLog() {
	f.table.mu.Lock()
	unused := f.writers == 0 && f.log != nil
	if unused {
		f.log = nil
		if f.interrupted != nil { // Only a removed file has changes after its last commit.
			f.fail(f.interrupted)
			f.interruption = interruption{}
		}
	}
	f.table.mu.Unlock()
	if !unused {
		return
	}
	f.countLog(0)
	if save := f.table.SaveLog; save != nil {
		save(f.inode, nil, 0)
	}
}
