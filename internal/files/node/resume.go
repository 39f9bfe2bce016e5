package node

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/files"
	"strake/internal/files/locks"
	"strake/internal/files/locktable"
	"strake/internal/files/pagemerge"
	"strake/internal/files/redo"
	"strake/internal/task"
)

// This file continues the work of another process from its Suspended state. For a crash, see adopt.go.

// Predecessor describes the process whose work a node continues.
type Predecessor struct {
	// SharedLocks is what its SharesLocks has returned. A mount cannot change that.
	SharedLocks bool
	// Suspended is nil if it has crashed.
	Suspended *Suspended
	// Session is the last one that it has given to Config.RecordSession, or 0.
	Session files.Session
	// Logs has what it has given to Config.SaveLog before its crash. If there are any, the node serves
	// other nodes only after FinishAdoption.
	Logs map[files.Inode][]byte
}

// ProgramOf returns the holder of a lock that was taken in an earlier process.
type ProgramOf func(locks.Lock) Program

// resume takes over a session and its files, before any task runs.
func (fs *FS) resume(s *Suspended) {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	fs.session, fs.lastNumber, fs.clock = s.Session, s.LastNumber, s.Clock
	fs.volumes.Resume(s.Positions)
	for _, saved := range s.Files {
		fs.hold(saved.Attr.Inode).resume(saved)
	}
	for _, saved := range s.Handles {
		fs.resumed = append(fs.resumed, fs.hold(saved.Inode).resumeHandle(saved))
	}
	for _, saved := range s.Files {
		fs.files[saved.Attr.Inode].drop()
	}
}

func (f *file) resume(s suspendedFile) {
	fs := f.fs
	f.attr, f.extents = s.Attr, s.Extents
	f.stale, f.newest, f.owned, f.reloads = s.Stale, s.Newest, s.Owned, s.Reloads
	f.locked, f.stage, f.isNew = s.Locked, s.Stage, s.IsNew
	f.removed, f.changed = s.Removed, s.Changed
	if s.Loaded {
		f.renew()
	}
	f.markCommitted()
	if f.removed { // A loss must not return to extents that it gives up.
		f.committed = commit{forked: true}
	}
	if s.Interrupted != nil {
		f.resumeChanges(s.Interrupted)
	}
	for _, number := range s.Wrote {
		f.wrote = append(f.wrote, fs.volumes.Inherit(number))
	}
	f.pages.Tracker = pagemerge.Resume(pagemerge.Saved{Last: s.LastCopy, Layers: s.Layers, Patches: s.Patches, Forgotten: s.Forgotten})
	if s.HasLockTable { // Its maintenance has the name server store what is held, in place of any delegation.
		f.locks = &lockTable{fs: fs, file: fs.hold(f.inode), storing: task.NewSemaphore(fs.cfg.RT, 1)}
		f.locks.Held, f.locks.Lost = s.Held, s.Lost
		if fs.session != 0 {
			f.locks.stored = anything()
		}
		for i := range f.locks.Held {
			f.locks.Held[i].Closing = false
		}
	}
}

// resumeChanges makes the file an interrupted one. If that fails, it has no complete log. The caller holds mu.
func (f *file) resumeChanges(s *suspendedChanges) {
	log, err := redo.Decode(s.Log)
	if err != nil {
		f.fs.cfg.Log.Error("a file's uncommitted changes are lost", "inode", f.inode, "err", err)
		return
	}
	f.log, f.removed, f.stale = log, s.Removed, false
	f.restoreChanges(errs.New(errs.NoSpace, "", "the file could not be committed before the mount was restarted"))
}

// resumeHandle returns a handle that takes over one reference. The caller holds mu.
func (f *file) resumeHandle(s suspendedHandle) *Handle {
	h := &Handle{f: f}
	if s.Write {
		h = f.addWriter()
	}
	if continues := s.Continues && f.canRedo(); s.Failed && !continues {
		h.failAlone(errs.New(errs.LeaseLost, "", "changes of the file were lost before the mount was restarted").WithHint("open the file again"))
	}
	if s.Tracks {
		h.tracks = true
		f.pages.Track(f.fs.PageSize())
	}
	for _, l := range s.Owners {
		ranges := s.Ranges
		if len(ranges) == 0 {
			ranges = slices.Concat(f.locks.Held, f.locks.Lost)
		}
		ofOwner := ranges.Overlapping(locks.Whole(l.Kind, l.Owner, false))
		f.locks.Holdings = append(f.locks.Holdings, locktable.Holding[*Handle]{Grant: lockGrant{Lock: l, Handle: h}, Ranges: ofOwner})
	}
	return h
}

// failAlone makes a handle that can write fail from now on, but not the file's other handles. The caller holds mu.
func (h *Handle) failAlone(why error) {
	h.losses = -1 // No file has that count.
	h.f.lastLoss = why
	h.f.failedWriters++
}

// Resumed returns the handles that the predecessor has given to Suspend, in their order. The caller must pass each to SetPrograms.
func (fs *FS) Resumed() []*Handle { return fs.resumed }

// SetPrograms names the holders of the locks that a handle has from an earlier process.
func (h *Handle) SetPrograms(of ProgramOf) {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	table := h.f.locks
	if table == nil {
		return
	}
	for i, g := range table.Holdings {
		if g.Handle == h {
			table.Holdings[i].Program = of(g.Lock)
		}
	}
	if len(table.Lost) > 0 {
		h.f.fs.findLosers()
	}
}
