package openfile

import (
	"context"

	"strake/files/node/attrs"
	"strake/proto/filespb"
)

// Programs that copy files set the times, the owner and the mode of each before they close it. Those changes wait for the
// new file's commit, which saves a durable write for each. A change that takes a right away from anyone never waits.

// tryToDefer applies a change to the open file and leaves it to the next commit, or reports false if it must be durable
// now. It returns only the errors of ctx.
func (f *file) tryToDefer(ctx context.Context, r *filespb.SetAttr) (_ attrs.Attr, ok bool, err error) {
	if err := f.busy.Acquire(ctx); err != nil { // A commit in flight would drop the change.
		return attrs.Attr{}, false, err
	}
	defer f.busy.Release()
	defer f.saveLog()
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	next := f.attr.With(r)
	willCommit := f.isNew && f.writers > 0 && f.exclusive() && f.state() != failed
	if !willCommit || !attrs.OnlyWidens(f.attr, next) {
		return attrs.Attr{}, false, nil
	}
	f.beginLog()
	f.deferred.Add(r, f.attr)
	f.touched = f.touched || r.Mtime != nil
	f.attr = next
	f.noteUncommitted()
	f.logAttributes(ctx)
	return f.attr, true, nil
}

// commitDeferredRights commits a file whose mode or owner is deferred, so that a later change cannot
// overtake the deferred one. The caller does not hold busy.
func (f *file) commitDeferredRights(ctx context.Context) error {
	f.table.mu.Lock()
	waiting := f.deferred.ChangesRights()
	f.table.mu.Unlock()
	if !waiting {
		return nil
	}
	return f.commitAndWait(ctx, filespb.Commit_WRITING)
}
