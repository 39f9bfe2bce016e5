package node

import (
	"context"
	"slices"
	"syscall"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/locks"
)

// This file has what a node must record for a crash, and how the next process continues from that.

// Exposure is what a crash would cost a file's writers.
type Exposure struct {
	// Uncommitted says that they would lose changes, or have lost some.
	Uncommitted bool
	// Version is otherwise the one that their cached pages have.
	Version files.Clock
}

// Exposure returns that of the handle's file.
func (h *Handle) Exposure() Exposure {
	f := h.f
	f.fs.mu.Lock()
	defer f.fs.mu.Unlock()
	if f.changed || f.unsettled != nil || f.failedWriters > 0 || f.pages.outdated() {
		return Exposure{Uncommitted: true}
	}
	return Exposure{Version: f.attr.Version}
}

// Owners returns a lock on the whole file for each owner that has taken some through the handle,
// even if they were lost. It is exclusive if any lock of that owner is.
func (h *Handle) Owners() (list []locks.Lock) {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	table := h.f.locks
	if table == nil {
		return nil
	}
	for _, g := range table.owners {
		if g.handle != h {
			continue
		}
		lostExclusive := slices.ContainsFunc(table.lost, func(l locks.Lock) bool { return l.Exclusive && l.SameOwner(g.Lock) })
		l := locks.Whole(g.Kind, g.Owner, table.holdsExclusive(g.Lock) || lostExclusive)
		l.PID = g.PID
		list = append(list, l)
	}
	return list
}

// Orphan describes a handle of a process that has crashed.
type Orphan struct {
	Inode         files.Inode
	Write, Tracks bool
	Exposure      Exposure     // as last recorded
	Owners        []locks.Lock // likewise
}

// Adopt opens an orphan's file again. A handle that has lost changes fails from the start, and its locks count as lost with their
// session (F10). If the file has been removed, its reads fail. The caller must pass the handle to SetPrograms.
func (fs *FS) Adopt(ctx context.Context, o Orphan) (*Handle, error) {
	fs.mu.Lock()
	f := fs.hold(o.Inode)
	f.attr.Inode = o.Inode
	loaded := f.loaded()
	fs.mu.Unlock()
	if !loaded {
		err := f.fetch(ctx)
		if _, refused := err.(syscall.Errno); err != nil && !refused {
			f.unhold()
			return nil, err
		}
	}
	if len(o.Owners) > 0 {
		defer f.useLocks().done()
	}

	fs.mu.Lock()
	defer fs.mu.Unlock()
	h := f.resumeHandle(suspendedHandle{Write: o.Write, Tracks: o.Tracks, Owners: o.Owners, Ranges: o.Owners})
	if len(o.Owners) > 0 {
		f.locks.lost = append(f.locks.lost, o.Owners...)
	}
	// The write-back of an old copy would undo what other nodes have written since.
	pagesAreOld := o.Tracks && f.attr.Version != o.Exposure.Version
	lostWrites := o.Exposure.Uncommitted || pagesAreOld
	lostWriteLock := !fs.UsesLeases() // Such a node takes that lock only at an open.
	if o.Write && (lostWrites || lostWriteLock || !f.loaded()) {
		h.failAlone(errs.New(errs.LeaseLost, "", "the file was being written when the mount's process crashed").WithHint("open the file again"))
	}
	return h, nil
}
