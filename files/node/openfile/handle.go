package openfile

import (
	"cmp"
	"context"
	"io"
	"syscall"

	"strake/files"
	"strake/files/node/attrs"
	"strake/files/node/blockio"
	"strake/files/node/tasks"
	"strake/internal/errs"
	"strake/internal/task"
	"strake/proto/filespb"
)

// Handle is an open file. It is safe for concurrent use, and must be closed once.
type Handle struct {
	f     *file
	write bool
	// losses is the file's count of losses when the handle was opened. Once they differ, its changes have
	// been lost.
	losses int

	// The rest is guarded by Table.mu.
	// failedAlone says that other handles may have survived its failure, and no write-back has come since.
	failedAlone bool
	label       Label
	user        *uint32 // nil unless SetUser was called
	tracks      bool    // TrackPages was called
	closes      int     // counts the calls of MayClose
}

// Label holds the identifiers that the caller has given a handle.
type Label struct {
	Number uint64 // identifies it after a crash; never 0
	Name   string // for the log
}

// SetLabel must precede the handle's first lock, or follow its resumption.
func (h *Handle) SetLabel(l Label) {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	h.label, h.f.name = l, l.Name
	if h.f.locks != nil && h.f.locks.Has(h) {
		h.f.saveLocks()
	}
}

// Attr returns the attributes as the node knows them, and a number that changes with the content. That number is 0
// while the node knows that it has an old version.
func (h *Handle) Attr() (attr attrs.Attr, generation uint64) {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	if h.f.stale {
		return h.f.attr, 0
	}
	return h.f.attr, h.f.generation
}

// ReadAt reads len(p) bytes, or fewer at the end of the file. It fails with ESTALE if the data was freed
// while the node had no session. A reader of a cache gets ENOENT instead, also for data that the cell has lost.
func (h *Handle) ReadAt(ctx context.Context, p []byte, off uint64) (int, error) {
	return h.read(ctx, p, off, false)
}

// ReadPages is ReadAt for whole pages that the caller caches, in place of any that it had.
func (h *Handle) ReadPages(ctx context.Context, p []byte, off uint64) (int, error) {
	if h.f.needsRevalidation() {
		if err := h.f.fetch(ctx); err != nil {
			return 0, err
		}
	}
	return h.read(ctx, p, off, true)
}

func (h *Handle) read(ctx context.Context, p []byte, off uint64, intoPages bool) (int, error) {
	n, err := h.f.read(ctx, p, off, intoPages)
	if h.f.table.IsCache && files.Damaged(err) {
		h.f.table.Log.Warn("a file of the cache cannot be read, and is removed", "inode", h.f.inode, "err", err)
		h.f.evict(ctx)
	}
	if lost := h.Err(); lost != nil { // The bytes may lack the handle's own writes.
		return 0, lost
	}
	if h.isMiss(err) {
		return 0, syscall.ENOENT
	}
	return n, err
}

// isMiss reports whether the error of a read means that a cache no longer has the file. The reader then gets the error that a
// later open would return, because some inference engines survive no other error. Only a read can find most damage.
func (h *Handle) isMiss(err error) bool {
	return h.f.table.IsCache && !h.write && (files.Damaged(err) || err == syscall.ESTALE)
}

// Reloads returns a number that rises whenever the open file loads another node's changes.
func (h *Handle) Reloads() uint64 {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	return h.f.reloads
}

// Refresh makes the handle read the file's last commit.
func (h *Handle) Refresh(ctx context.Context) error { return h.f.fetch(ctx) }

// ReadRanges fills several ranges at once. It fails with io.ErrUnexpectedEOF if one passes the end.
func (h *Handle) ReadRanges(ctx context.Context, n int, at func(i int) (p []byte, off uint64)) error {
	return tasks.ForEach(ctx, h.f.table.RT, n, func(ctx context.Context, i int) error {
		p, off := at(i)
		got, err := h.ReadAt(ctx, p, off)
		if err == nil && got < len(p) {
			return io.ErrUnexpectedEOF
		}
		return err
	})
}

// Writable reports whether the handle was opened for writing.
func (h *Handle) Writable() bool { return h.write }

// Err returns an error if the handle has lost an advisory lock, or if changes were lost since it was opened
// for writing. Otherwise it returns nil.
func (h *Handle) Err() error {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	switch {
	case h.hasLostLock():
		return errLostLock()
	case !h.write:
		return nil
	case h.failed():
		return h.f.lastLoss
	}
	return h.f.unsettled
}

// HasChanges reports whether the file has changes that the node may still commit.
func (h *Handle) HasChanges() bool {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	return h.f.changed && !h.f.removed() && !h.failed()
}

// HasPrivateChanges reports whether the file has changes that only this node will ever see, because it was removed.
func (h *Handle) HasPrivateChanges() bool {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	return h.f.changed && h.f.removed()
}

// failed reports whether a loss has been settled since the handle was opened. The caller holds mu.
func (h *Handle) failed() bool { return h.losses != h.f.losses }

// Exclusive reports whether no other node can change the file now, because this handle writes it.
func (h *Handle) Exclusive() bool {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	return h.write && !h.failed() && (h.f.exclusive() || h.f.removed())
}

// Fail records the failure of a write that no program waited for. The file rolls back to its last commit,
// and its writers get the error.
func (h *Handle) Fail(err error) { h.f.lose(err) }

// Sync commits the file. If ctx ends first, the commit continues in the background.
func (h *Handle) Sync(ctx context.Context) error { return h.commit(ctx, filespb.Commit_WRITING) }

// Flush is Sync for the close of a descriptor, which may have duplicates.
func (h *Handle) Flush(ctx context.Context) error { return h.commit(ctx, filespb.Commit_CLOSED) }

func (h *Handle) commit(ctx context.Context, stage filespb.Commit_Stage) error {
	h.f.table.mu.Lock()
	h.f.isNew = false
	needed := h.f.needsCommit(stage)
	h.f.table.mu.Unlock()
	if err := h.Err(); err != nil || !needed {
		return err
	}
	if err := h.f.commitAndWait(ctx, stage); err != nil {
		return err
	}
	return h.Err()
}

// Close commits a file that was opened for writing, and releases the handle even if that fails.
func (h *Handle) Close(ctx context.Context) error { return h.end(ctx, h.commitAtClose) }

// Abandon is Close for a program that was killed. A cache removes the file, because it may be incomplete.
func (h *Handle) Abandon(ctx context.Context) error {
	if h.f.table.IsCache {
		return h.end(ctx, h.dropChanges)
	}
	return h.Close(ctx)
}

// end releases the handle. For a writable handle, it first calls the function last, with busy held.
func (h *Handle) end(ctx context.Context, last func() error) error {
	h.unlockAll(ctx)
	h.clearUser()
	if !h.write {
		h.f.unhold()
		return nil
	}
	return h.f.table.Tasks.Detached(ctx, h.f.busy, func() error {
		defer h.f.unhold()
		defer h.f.endLog()
		defer h.removeWriter()
		return last()
	})
}

// commitAtClose leaves changes that it cannot commit to the file's other writers, if it has any.
func (h *Handle) commitAtClose() error {
	h.f.table.mu.Lock()
	commit, stage := h.f.commit, filespb.Commit_CLOSED
	if h.f.writers == 1 {
		commit, stage = h.f.commitOrLose, filespb.Commit_RELEASED
	}
	h.f.table.mu.Unlock()
	err := commit(stage)
	return cmp.Or(h.Err(), err)
}

func (h *Handle) dropChanges() error {
	h.f.lose(errs.New(errs.Canceled, "", "its writer was killed"))
	_ = h.f.settle(h.f.table.ctx) // It fails only when the node is closed.
	return nil
}

// removeWriter undoes addWriter. After the last writer, the next heartbeat releases the file's write lock.
func (h *Handle) removeWriter() {
	f := h.f
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	if h.failed() {
		f.failedWriters--
	}
	if h.tracks {
		f.pages.Untrack()
	}
	h.stopKeeping()
	f.writers--
	if f.writers == 0 && f.locked() {
		f.dropLock()
		f.wakeHandOver()
		task.Notify(f.table.Wake)
	}
}

// Stored returns where the file's committed blocks lie.
func (h *Handle) Stored() (list []blockio.Stored) {
	t := h.f.table
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, e := range h.f.committed.extents {
		list = append(list, t.Blocks.Locate(e))
	}
	return list
}
