package openfile

import (
	"cmp"
	"context"
	"errors"

	"strake/files/node/suspended"
	"strake/files/node/tasks"
	"strake/proto/filespb"
)

// ErrMidAppend says that the rest of an append may be in flight, and that another node's append must not
// come before it.
var ErrMidAppend = errors.New("an append is not complete")

// CommitForSuspend commits all files that can be committed. Errors: ErrMidAppend, and those of ctx.
func (t *Table) CommitForSuspend(ctx context.Context) error {
	if t.isMidAppend() {
		return ErrMidAppend
	}
	open := t.openFiles()
	return tasks.ForEach(ctx, t.RT, len(open), func(ctx context.Context, i int) error {
		_ = open[i].commitAndWait(ctx, filespb.Commit_WRITING) // The log keeps the changes, or the handles get the error.
		return ctx.Err()
	})
}

func (t *Table) isMidAppend() bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range t.files {
		if f.activity.MidAppend(t.RT.Now()) {
			return true
		}
	}
	return false
}

// Describe adds the given handles and their files to a suspended state, after all tasks have ended. The
// caller holds mu.
func (t *Table) Describe(s *suspended.Node, handles []*Handle) {
	needed := map[*file]bool{}
	for _, h := range handles {
		needed[h.f] = true
		s.Handles = append(s.Handles, h.describe())
	}
	for _, f := range sortedValues(t.files) {
		if needed[f] || f.locks != nil { // The name server may have a delegation, which the next process must release.
			s.Files = append(s.Files, f.describe())
		}
	}
}

func (h *Handle) describe() suspended.Handle {
	hasFailure := h.failed() || h.f.state() == failed || h.f.state().livesInLog()
	s := suspended.Handle{Inode: h.f.inode, Write: h.write, Tracks: h.tracks, Failed: h.write && hasFailure}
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
	return f.state().livesInLog() && f.canRedo() && len(f.lostLockOwners) == 0
}

func (f *file) describe() suspended.File {
	var interrupted *suspended.Changes
	if f.canPassLogOn() {
		log, _ := f.log.Unsaved()
		interrupted = &suspended.Changes{Log: log, Removed: f.removed()}
	}
	if cause := cmp.Or(f.unsettled, f.interrupted); cause != nil {
		f.failWriters(cause) // Exposure then reports a loss, in case the next process crashes before it has saved the log.
		f.revert()
	}
	s := suspended.File{
		Attr: f.attr, Extents: f.extents, Loaded: f.loaded(), Stale: f.stale, Newest: f.newest, Owned: f.owned,
		Reloads: f.reloads, Stage: f.stage, IsNew: f.isNew, Removed: f.removed(), Changed: f.changed, Interrupted: interrupted,
		// A node that uses write leases releases its files, because the next process would not know which of them were asked for.
		Locked: f.locked() && !f.table.UsesLeases(),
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
