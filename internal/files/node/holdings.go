package node

import (
	"context"
	"slices"

	"strake/internal/files/locks"
)

// Each locked byte belongs to the handle through which its owner has last locked it, and the close
// of a handle releases exactly its own bytes. An owner's number cannot decide that. Linux derives it
// from the address of the open file, and may give that address to a new open file before it has
// reported the release of the old one.

// holding is what one owner has locked through one handle.
type holding struct {
	grant            // the last lock that it took
	ranges locks.Set // held or lost; never empty
}

// assign gives the bytes of a new lock to its handle. The caller holds mu.
func (t *lockTable) assign(g grant) {
	t.unassign(g.Lock)
	for i, other := range t.owners {
		if other.handle == g.handle && other.SameOwner(g.Lock) {
			t.owners[i] = holding{g, other.ranges.With(g.Lock)}
			return
		}
	}
	t.owners = append(t.owners, holding{g, locks.Set{g.Lock}})
}

// unassign takes the bytes of a lock from all handles of its owner. The caller holds mu.
func (t *lockTable) unassign(l locks.Lock) {
	for i, other := range t.owners {
		if other.SameOwner(l) {
			t.owners[i].ranges = other.ranges.Without(l)
		}
	}
	t.owners = slices.DeleteFunc(t.owners, func(other holding) bool { return len(other.ranges) == 0 })
}

// rangesOf returns the locks that end with a handle. After a crash, each handle counts as having
// lost the whole file, so the ranges of two handles can overlap. Such bytes end with the last of
// them. The caller holds mu.
func (t *lockTable) rangesOf(h *Handle) (ending locks.Set) {
	for _, own := range t.owners {
		if own.handle == h {
			ending = append(ending, own.ranges...)
		}
	}
	for _, other := range t.owners {
		if other.handle == h || !ending.HasOwner(other.Lock) {
			continue
		}
		for _, l := range other.ranges {
			ending = ending.Without(l)
		}
	}
	return ending
}

// markClosing sets locks.Lock.Closing in the held locks that end with a handle. The caller holds mu.
func (t *lockTable) markClosing(h *Handle, closing bool) {
	for _, l := range t.rangesOf(h) {
		differs := slices.ContainsFunc(t.held.Overlapping(l), func(held locks.Lock) bool { return held.Closing != closing })
		if differs {
			l.Closing = closing
			t.held = t.held.With(l)
		}
	}
}

// HasLocks reports whether any lock, held or lost, belongs to the handle.
func (h *Handle) HasLocks() bool {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	table := h.f.locks
	return table != nil && slices.ContainsFunc(table.owners, func(own holding) bool { return own.handle == h })
}

// unlockAll commits the file, and then releases the locks that still belong to the handle. If ctx
// ends first, it may have released nothing.
func (h *Handle) unlockAll(ctx context.Context) {
	if !h.HasLocks() {
		return
	}
	table := h.f.useLocks()
	defer table.done()
	_ = h.commitBeforeUnlock(ctx) // The close reports a loss.
	if ctx.Err() != nil {
		return
	}
	table.removeAll(h)
	_ = table.sync(ctx) // It is repeated.
}

// removeAll records that the locks of a handle have ended.
func (t *lockTable) removeAll(h *Handle) {
	t.fs.mu.Lock()
	defer t.fs.mu.Unlock()
	hadLost := len(t.lost) > 0
	for _, l := range t.rangesOf(h) {
		t.held, t.lost = t.held.Without(l), t.lost.Without(l)
	}
	t.owners = slices.DeleteFunc(t.owners, func(own holding) bool { return own.handle == h })
	if hadLost {
		t.fs.findLosers()
	}
}
