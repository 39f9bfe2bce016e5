package node

import (
	"context"
	"slices"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// publish commits what the node has written to the file that has a name, because the name is about to move.
// Programs write a temporary file and rename it so that readers never see a part of it, and many close it only
// afterwards. A cache takes the file as closed, so that the rename makes it visible.
func (fs *FS) publish(ctx context.Context, dir files.Inode, name string) error {
	if !fs.hasUnpublished() {
		return nil
	}
	a, err := fs.Lookup(ctx, dir, name) // the node does not know the names of its open files
	if err != nil {
		return err
	}
	if a.Mode&syscall.S_IFMT == syscall.S_IFDIR {
		return fs.publishAll(ctx)
	}
	return fs.publishFile(ctx, a.Inode)
}

func (fs *FS) publishFile(ctx context.Context, inode files.Inode) error {
	fs.mu.Lock()
	f := fs.files[inode]
	if f == nil || !f.unpublished() {
		fs.mu.Unlock()
		return nil
	}
	fs.hold(f.inode)
	fs.mu.Unlock()

	err := f.commitAndWait(ctx, filespb.Commit_CLOSED)
	fs.mu.Lock()
	defer fs.mu.Unlock()
	if err == nil && f.failedWriters > 0 { // the program has yet to learn from its close that the content is lost
		err = f.lastLoss
	}
	f.drop()
	return err
}

// publishAll commits every changed file, because the node does not know which of them lie below a directory that is about
// to move. For the same reason, a loss is left for the file's writers to report. A cache shows no part of a file anyway.
func (fs *FS) publishAll(ctx context.Context) error {
	if fs.cache {
		return nil
	}
	fs.mu.Lock()
	changed := slices.DeleteFunc(sortedValues(fs.files), func(f *file) bool { return !f.changed })
	fs.mu.Unlock()
	return forEach(ctx, fs.cfg.RT, len(changed), func(ctx context.Context, i int) error {
		_ = changed[i].commitAndWait(ctx, filespb.Commit_WRITING)
		return ctx.Err()
	})
}

func (fs *FS) hasUnpublished() bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, f := range fs.files {
		if f.unpublished() {
			return true
		}
	}
	return false
}

// unpublished reports whether other nodes would not see what the file's writers have written. The caller holds mu.
func (f *file) unpublished() bool {
	return f.needsCommit(filespb.Commit_CLOSED) || f.unsettled != nil || f.failedWriters > 0
}
