package node

import (
	"cmp"
	"context"
	"errors"

	"strake/internal/files"
	"strake/internal/files/filespb"
	"strake/internal/files/locks"
	"strake/internal/files/node/blockmap"
	"strake/internal/files/pagemerge"
)

// A node can move to another process with its session, so that its programs keep their files and locks. The name server sees only a
// pause in the heartbeats. The types below are a format: later releases must read what this one has written.

// Suspended is the state of a node between two processes.
type Suspended struct {
	Session    files.Session
	LastNumber uint64
	Clock      files.Clock
	Positions  map[files.VolumeNumber]files.Position
	Files      []suspendedFile
	Handles    []suspendedHandle // in the order in which Suspend was given them
}

type suspendedFile struct {
	Attr          Attr
	Extents       blockmap.Map
	Loaded, Stale bool
	Newest, Owned files.Clock
	Reloads       uint64
	Locked        bool
	Stage         filespb.Commit_Stage
	IsNew         bool
	// A file that is Removed cannot be committed, and keeps its changes in the volumes that it Wrote.
	Removed, Changed bool
	Wrote            []files.VolumeNumber
	// Interrupted is nil unless the last commit was refused. The other fields then describe the file
	// without its changes, which is how release 0.4.0 continues it.
	Interrupted *suspendedChanges

	LastCopy  uint64
	Layers    []pagemerge.Layer
	Patches   []pagemerge.Patch
	Forgotten pagemerge.Extents // Release 0.4.0 leaves it out.

	HasLockTable bool
	Held, Lost   locks.Set
}

type suspendedChanges struct {
	Log     []byte
	Removed bool
}

type suspendedHandle struct {
	Inode                 files.Inode
	Write, Tracks, Failed bool
	// Continues overrides Failed for a process that restores the changes of an interrupted file.
	Continues bool
	// Owners has the last lock of each owner that has taken some through the handle.
	Owners []locks.Lock
	// Ranges has the locks that belong to the handle. Release 0.4.0 leaves it out, and gives all locks
	// of an owner to one handle.
	Ranges locks.Set
}

// ErrMidAppend says that the rest of an append may be on its way, and must not let another node's come first.
var ErrMidAppend = errors.New("an append is not complete")

// Suspend commits all files, and ends the FS without ending its session. It takes all handles that should stay open. No other call
// may be in progress, and none may follow unless Suspend fails. The FS then works as before.
func (fs *FS) Suspend(ctx context.Context, handles []*Handle) (*Suspended, error) {
	if fs.isMidAppend() {
		return nil, ErrMidAppend
	}
	open := fs.openFiles()
	err := forEach(ctx, fs.cfg.RT, len(open), func(ctx context.Context, i int) error {
		_ = open[i].commitAndWait(ctx, filespb.Commit_WRITING) // The log keeps the changes, or the handles get the error.
		return ctx.Err()
	})
	if err != nil {
		return nil, err
	}
	if err := fs.volumes.FlushOwn(ctx); err != nil { // Removed files have had no commit.
		return nil, err
	}
	if err := fs.endChanges(ctx); err != nil {
		return nil, err
	}
	fs.stop()
	fs.tasks.Close()
	fs.flights.Close()
	s := fs.describe(handles)
	fs.volumes.Close(ctx) // The next process must find their leases free.
	return s, nil
}

func (fs *FS) isMidAppend() bool {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, f := range fs.files {
		if f.activity.MidAppend(fs.cfg.RT.Now()) {
			return true
		}
	}
	return false
}

// endChanges waits for the numbered requests in flight, and lets no other begin. One that arrived late could undo a change of the
// next process.
func (fs *FS) endChanges(ctx context.Context) error {
	for taken := range files.Slots {
		if err := fs.slots.Acquire(ctx); err != nil {
			for range taken {
				fs.slots.Release()
			}
			return err
		}
	}
	return nil
}

func (fs *FS) describe(handles []*Handle) *Suspended {
	fs.mu.Lock()
	defer fs.mu.Unlock()
	s := &Suspended{Session: fs.session, LastNumber: fs.lastNumber, Clock: fs.clock, Positions: fs.volumes.Positions()}
	needed := map[*file]bool{}
	for _, h := range handles {
		needed[h.f] = true
		s.Handles = append(s.Handles, h.describe())
	}
	for _, f := range sortedValues(fs.files) {
		if needed[f] || f.locks != nil { // The name server may have a delegation, which the next process must give up.
			s.Files = append(s.Files, f.describe())
		}
	}
	return s
}

func (h *Handle) describe() suspendedHandle {
	failed := h.write && (h.failed() || h.f.unsettled != nil || h.f.interrupted != nil)
	s := suspendedHandle{Inode: h.f.inode, Write: h.write, Tracks: h.tracks, Failed: failed}
	s.Continues = h.write && !h.failed() && h.f.canPassLogOn()
	if h.f.locks == nil {
		return s
	}
	for _, g := range h.f.locks.Holdings {
		if g.Handle == h {
			s.Owners = append(s.Owners, g.Lock)
			s.Ranges = append(s.Ranges, g.Ranges...)
		}
	}
	return s
}

// canPassLogOn reports whether the file has changes that the next process may commit. The caller holds mu.
func (f *file) canPassLogOn() bool {
	return f.interrupted != nil && f.canRedo() && f.unsettled == nil && len(f.suspects) == 0
}

func (f *file) describe() suspendedFile {
	var interrupted *suspendedChanges
	if f.canPassLogOn() {
		log, _ := f.log.Unsaved()
		interrupted = &suspendedChanges{log, f.removed}
	}
	if cause := cmp.Or(f.unsettled, f.interrupted); cause != nil {
		f.failWriters(cause) // That is its Exposure, in case the next process crashes before it has saved the log.
		f.revert()
	}
	s := suspendedFile{
		Attr: f.attr, Extents: f.extents, Loaded: f.loaded(), Stale: f.stale, Newest: f.newest, Owned: f.owned,
		Reloads: f.reloads, Stage: f.stage, IsNew: f.isNew, Removed: f.removed, Changed: f.changed, Interrupted: interrupted,
		// A node that uses write leases gives its files up, because the next process would not know which of them were asked for.
		Locked: f.locked && !f.fs.UsesLeases(),
	}
	s.Attr.Inode = f.inode
	for _, v := range f.wrote {
		s.Wrote = append(s.Wrote, v.Number())
	}
	pages := f.pages.Save()
	s.LastCopy, s.Layers, s.Patches, s.Forgotten = pages.Last, pages.Layers, pages.Patches, pages.Forgotten
	if f.locks != nil {
		s.HasLockTable, s.Held, s.Lost = true, f.locks.Held, f.locks.Lost
	}
	return s
}
