package node

import "context"

// A lock ends with the handle through which it was last taken: see package locktable.

// HasLocks reports whether any lock, held or lost, belongs to the handle.
func (h *Handle) HasLocks() bool {
	h.f.fs.mu.Lock()
	defer h.f.fs.mu.Unlock()
	table := h.f.locks
	return table != nil && table.Has(h)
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
	if len(t.Lost) > 0 {
		defer t.fs.findLosers()
	}
	t.RemoveAll(h)
}
