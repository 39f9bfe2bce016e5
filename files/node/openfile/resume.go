package openfile

import (
	"strake/files/locks"
	"strake/files/node/advisory"
	"strake/files/node/suspended"
	"strake/files/pagemerge"
	"strake/files/redo"
	"strake/internal/errs"
)

// This file continues the work of another process from its suspended state. For a crash, see adopt.go.

// ProgramOf returns the holder of a lock that was taken in an earlier process.
type ProgramOf func(locks.Lock) advisory.Program

// Resume takes over the files of a suspended state, and returns its handles. No task may be running yet.
func (t *Table) Resume(s *suspended.Node) (handles []*Handle) {
	t.mu.Lock()
	t.hasReported = true
	for _, saved := range s.Files {
		t.hold(saved.Attr.Inode).resume(saved)
	}
	for _, saved := range s.Handles {
		handles = append(handles, t.hold(saved.Inode).resumeHandle(saved))
	}
	for _, saved := range s.Files {
		t.files[saved.Attr.Inode].drop()
	}
	t.mu.Unlock()
	for _, f := range t.openFiles() {
		f.saveLog()
	}
	return handles
}

func (f *file) resume(s suspended.File) {
	t := f.table
	f.attr, f.extents = s.Attr, s.Extents
	f.stale, f.newest, f.owned, f.reloads = s.Stale, s.Newest, s.Owned, s.Reloads
	f.stage, f.isNew, f.changed = s.Stage, s.IsNew, s.Changed
	if s.Removed {
		f.writeAccess = unlinked
	} else if s.Locked {
		f.writeAccess = writeLocked
	}
	if s.Loaded {
		f.bumpGeneration()
	}
	f.markCommitted()
	if f.removed() { // A rollback after a loss must not restore extents that the loss frees.
		f.committed = commit{forked: true}
	}
	if s.Interrupted != nil {
		f.resumeChanges(s.Interrupted)
	}
	for _, number := range s.Wrote {
		f.wrote = append(f.wrote, t.Volumes.Inherit(number))
	}
	f.pages.Tracker = pagemerge.Resume(pagemerge.Saved{Last: s.LastCopy, Layers: s.Layers, Patches: s.Patches, Forgotten: s.Forgotten})
	if s.HasLockTable {
		f.beginLocks()
		f.locks.Resume(s.Held, s.Lost)
	}
}

// resumeChanges restores the saved changes, and marks the file as interrupted. If that fails, the file has
// no complete log. The caller holds mu.
func (f *file) resumeChanges(s *suspended.Changes) {
	log, err := redo.Decode(s.Log)
	if err != nil {
		f.table.Log.Error("a file's uncommitted changes are lost", "inode", f.inode, "err", err)
		return
	}
	f.log, f.stale = log, false
	if s.Removed {
		f.writeAccess = unlinked
	}
	f.restoreChanges(errs.New(errs.NoSpace, "", "the file could not be committed before the mount was restarted"))
}

// resumeHandle returns a handle that takes over one reference. The caller holds mu.
func (f *file) resumeHandle(s suspended.Handle) *Handle {
	h := &Handle{f: f}
	if s.Write {
		h = f.addWriter()
	}
	if continues := s.Continues && f.canRedo(); s.Failed && !continues {
		h.failAlone(errs.New(errs.LeaseLost, "", "changes of the file were lost before the mount was restarted").WithHint("open the file again"))
	}
	if s.Tracks {
		h.tracks = true
		f.pages.Track(f.table.PageSize)
	}
	h.assignLocks(s.Owners, s.Ranges)
	return h
}

// assignLocks assigns to the handle those locks in ranges that belong to the given owners. The caller holds mu.
func (h *Handle) assignLocks(owners []locks.Lock, ranges locks.Set) {
	for _, l := range owners {
		if ofOwner := ranges.Overlapping(locks.Whole(l.Kind, l.Owner, false)); len(ofOwner) > 0 {
			holding := advisory.Holding[*Handle]{Grant: advisory.Grant[*Handle]{Lock: l, Handle: h}, Ranges: ofOwner}
			h.f.locks.Holdings = append(h.f.locks.Holdings, holding)
		}
	}
}

// failAlone makes a handle that can write fail from now on, but not the file's other handles. The caller holds mu.
func (h *Handle) failAlone(why error) {
	h.losses = -1 // No file has that count.
	h.failedAlone = true
	h.f.lastLoss = why
	h.f.failedWriters++
}

// SetPrograms names the holders of the locks that a handle has, such as those from an earlier process. A holder may be nil.
func (h *Handle) SetPrograms(of ProgramOf) {
	h.f.table.mu.Lock()
	defer h.f.table.mu.Unlock()
	fileLocks := h.f.locks
	if fileLocks == nil {
		return
	}
	for i, g := range fileLocks.Holdings {
		if g.Handle == h {
			fileLocks.Holdings[i].Program = of(g.Lock)
		}
	}
	if len(fileLocks.Lost) > 0 {
		h.f.table.updateLostLockHolders()
	}
}
