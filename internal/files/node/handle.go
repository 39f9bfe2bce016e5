package node

import (
	"cmp"
	"context"
	"io"
	"syscall"

	"strake/internal/errs"
	"strake/internal/files/filespb"
	"strake/internal/task"
)

// Handle is an open file. It is safe for concurrent use, and must be closed once.
type Handle struct {
	f        *file
	write    bool
	failures int // the file's, when it was opened
}

// Attr returns the attributes as the node knows them, and a number that changes with the content.
func (h *Handle) Attr() (attr Attr, generation uint64) {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	if h.f.stale {
		return h.f.attr, 0
	}
	return h.f.attr, h.f.generation
}

// ReadAt reads len(p) bytes, or fewer at the end of the file. It fails with ESTALE if the data was freed
// while the node had no session.
func (h *Handle) ReadAt(ctx context.Context, p []byte, off uint64) (int, error) {
	n, err := h.f.read(ctx, p, off)
	if lost := h.lost(); lost != nil {
		return 0, lost
	}
	return n, err
}

// Refresh makes the handle read the file's last commit.
func (h *Handle) Refresh(ctx context.Context) error { return h.f.fetch(ctx) }

// ReadRanges fills several ranges at once. It fails with io.ErrUnexpectedEOF if one passes the end.
func (h *Handle) ReadRanges(ctx context.Context, n int, at func(i int) (p []byte, off uint64)) error {
	return forEach(ctx, h.f.fs.cfg.RT, n, func(ctx context.Context, i int) error {
		p, off := at(i)
		got, err := h.ReadAt(ctx, p, off)
		if err == nil && got < len(p) {
			return io.ErrUnexpectedEOF
		}
		return err
	})
}

// lost returns the error by which changes were lost since the handle was opened for writing.
func (h *Handle) lost() error {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	switch {
	case !h.write:
		return nil
	case h.failures != h.f.failures:
		return h.f.lastErr
	}
	return h.f.failure
}

// Writable reports whether the handle was opened for writing.
func (h *Handle) Writable() bool { return h.write }

// Err returns the error by which the handle's changes were lost, if they were.
func (h *Handle) Err() error { return h.lost() }

// Exclusive reports whether no other node can change the file now, because this handle writes it.
func (h *Handle) Exclusive() bool {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	return h.write && h.failures == h.f.failures && (h.f.locked || h.f.removed)
}

// Fail records that a write has failed which no program waited for. The file returns to its last commit, and its
// writers get the error.
func (h *Handle) Fail(err error) { h.f.fs.locked(func() { h.f.fail(err) }) }

// change runs a change of the content.
func (h *Handle) change(ctx context.Context, change func() error) error {
	f := h.f
	if !h.write {
		return syscall.EBADF
	}
	if err := f.busy.Acquire(ctx); err != nil {
		return err
	}
	defer f.busy.Release()
	if err := h.lost(); err != nil {
		return err
	}
	if err := cmp.Or(f.lock(ctx, false, nil), h.lost()); err != nil { // it is lost with a session
		return err
	}
	err := change()
	if err != nil && f.fs.cache { // the close must not publish a part of the file
		f.fs.locked(func() { f.fail(err) })
	}
	return err
}

// DropPrivileges clears the set-user-ID and set-group-ID bits, as a write by another user than root must.
func (h *Handle) DropPrivileges(ctx context.Context) error {
	a, _ := h.Attr()
	mode := a.Mode &^ syscall.S_ISUID
	if mode&syscall.S_IXGRP != 0 {
		mode &^= syscall.S_ISGID
	}
	if mode == a.Mode {
		return nil
	}
	_, err := h.f.fs.SetAttr(ctx, &filespb.SetAttr{Inode: a.Inode, Mode: &mode})
	return err
}

// WriteAt writes p. The data is durable, and other nodes see it, after Sync, Flush or Close.
func (h *Handle) WriteAt(ctx context.Context, p []byte, off uint64) (n int, err error) {
	err = h.change(ctx, func() (err error) {
		n, err = h.f.write(ctx, p, off, false)
		return err
	})
	return n, err
}

// Append is WriteAt at the end of the file.
func (h *Handle) Append(ctx context.Context, p []byte) (n int, err error) {
	err = h.change(ctx, func() (err error) {
		n, err = h.f.write(ctx, p, 0, true)
		return err
	})
	return n, err
}

// Truncate sets the size.
func (h *Handle) Truncate(ctx context.Context, size uint64) error {
	return h.change(ctx, func() error { return h.f.truncate(ctx, size) })
}

// Sync commits the file. If ctx ends first, that continues in the background.
func (h *Handle) Sync(ctx context.Context) error { return h.commit(ctx, filespb.Commit_WRITING) }

// Flush is Sync for the close of a descriptor, which may have duplicates.
func (h *Handle) Flush(ctx context.Context) error { return h.commit(ctx, filespb.Commit_CLOSED) }

func (h *Handle) commit(ctx context.Context, stage filespb.Commit_Stage) error {
	var needed bool
	h.f.fs.locked(func() { needed = h.f.needsCommit(stage) })
	if err := h.lost(); err != nil || !needed {
		return err
	}
	if err := h.f.commitAndWait(ctx, stage); err != nil {
		return err
	}
	return h.lost()
}

// Close commits a file that was opened for writing, and releases the handle even if that fails.
func (h *Handle) Close(ctx context.Context) error { return h.end(ctx, true) }

// Abandon is Close for a program that was killed. A cache removes the file, because it may be incomplete.
func (h *Handle) Abandon(ctx context.Context) error { return h.end(ctx, !h.f.fs.cache) }

func (h *Handle) end(ctx context.Context, commit bool) error {
	f, fs := h.f, h.f.fs
	if !h.write {
		fs.locked(f.drop)
		return nil
	}
	return f.detached(ctx, func() (err error) {
		stage := filespb.Commit_CLOSED
		fs.locked(func() {
			if f.writers == 1 {
				stage = filespb.Commit_RELEASED
			}
		})
		if commit {
			_ = f.commit(stage) // lost has the error
			err = h.lost()
		} else {
			fs.locked(func() { f.fail(errs.New(errs.Canceled, "", "its writer was killed")) })
			_ = f.settle(fs.ctx) // it fails only when the FS is closed
		}
		fs.locked(func() {
			if h.failures != f.failures {
				f.failedWriters--
			}
			f.writers--
			if f.writers == 0 {
				f.locked = false
				task.Notify(fs.wake)
			}
			f.drop()
		})
		return err
	})
}
