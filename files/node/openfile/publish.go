package openfile

import (
	"context"
	"slices"

	"strake/files"
	"strake/files/node/tasks"
	"strake/proto/filespb"
)

// PublishFile commits a file that is about to get another name, and fails if its changes are lost.
func (t *Table) PublishFile(ctx context.Context, inode files.Inode) error {
	t.mu.Lock()
	f := t.files[inode]
	if f == nil || !f.unpublished() {
		t.mu.Unlock()
		return nil
	}
	t.hold(f.inode)
	t.mu.Unlock()

	err := f.commitAndWait(ctx, filespb.Commit_CLOSED)
	t.mu.Lock()
	defer t.mu.Unlock()
	if err == nil && f.failedWriters > 0 { // the program has yet to learn from its close that the content is lost
		err = f.lastLoss
	}
	f.drop()
	return err
}

// PublishAll commits every changed file, because the node does not know which of them lie below a directory that is about
// to move. For the same reason, a loss is left for the file's writers to report. A cache shows no part of a file anyway.
func (t *Table) PublishAll(ctx context.Context) error {
	if t.IsCache {
		return nil
	}
	t.mu.Lock()
	changed := slices.DeleteFunc(sortedValues(t.files), func(f *file) bool { return !f.changed })
	t.mu.Unlock()
	return tasks.ForEach(ctx, t.RT, len(changed), func(ctx context.Context, i int) error {
		_ = changed[i].commitAndWait(ctx, filespb.Commit_WRITING)
		return ctx.Err()
	})
}

// HasUnpublished reports whether any file needs PublishFile.
func (t *Table) HasUnpublished() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.files {
		if f.unpublished() {
			return true
		}
	}
	return false
}

// unpublished reports whether other nodes would not see what the file's writers have written. The caller holds mu.
func (f *file) unpublished() bool {
	return f.needsCommit(filespb.Commit_CLOSED) || f.state() == failed || f.failedWriters > 0
}
