package node

import (
	"context"
	"slices"

	"strake/internal/errs"
	"strake/internal/files/filespb"
	"strake/internal/files/locks"
	"strake/internal/planted"
)

// A program is not told that its lock has ended with the node's session, and another node may have the lock by then. So the
// node fails the locked file's descriptors. The lock may protect other files too, so a program that has lost an exclusive lock
// can change nothing at all until it has released that (F10).

// Program is the holder of an advisory lock.
type Program interface {
	// Made reports whether the program has made the call that a context belongs to.
	Made(ctx context.Context) bool
}

func errLostLock() error {
	return errs.New(errs.LeaseLost, "", "the program's lock has ended with the node's session").
		WithHint("the node was paused or cut off for 20 s, or its mount's process crashed; close the locked file, and open and lock it again")
}

// lose records that the session has ended. The caller holds mu.
func (t *lockTable) lose() {
	if len(t.held) > 0 && t.file.writers > 0 && !planted.Is(planted.LostLockIgnored) {
		t.file.fail(errLostLock())
	}
	t.lost = append(slices.Clone(t.lost), t.held...)
	t.held, t.stored, t.delegated = nil, nil, false
}

// lostBy reports whether a lock that was taken through a handle is lost. The caller holds mu.
func (t *lockTable) lostBy(h *Handle) bool {
	return len(t.lost) > 0 && slices.ContainsFunc(t.owners, func(g holding) bool { return g.handle == h && t.lost.HasOwner(g.Lock) })
}

// findLosers brings FS.losers up to date. The caller holds mu.
func (fs *FS) findLosers() {
	fs.losers = nil
	for _, f := range sortedValues(fs.files) {
		if f.locks == nil {
			continue
		}
		for _, g := range f.locks.owners {
			exclusive := func(l locks.Lock) bool { return l.Exclusive && l.SameOwner(g.Lock) }
			if g.program != nil && slices.ContainsFunc(f.locks.lost, exclusive) {
				fs.losers = append(fs.losers, g.program)
			}
		}
	}
}

// checkProgram refuses a change by a program that has lost an exclusive lock.
func (fs *FS) checkProgram(ctx context.Context) error {
	fs.mu.Lock()
	losers := fs.losers
	fs.mu.Unlock()
	for _, program := range losers {
		if program.Made(ctx) && !planted.Is(planted.LostLockIgnored) {
			return errLostLock()
		}
	}
	return nil
}

// changesFiles reports whether a request is a program's change of a file or a name, or begins one.
func changesFiles(r *filespb.Request) bool {
	switch r.Op.(type) {
	case *filespb.Request_Create, *filespb.Request_Link, *filespb.Request_Remove, *filespb.Request_Rename,
		*filespb.Request_SetAttr, *filespb.Request_SetXattr:
		return true
	}
	return r.GetOpen().GetWrite()
}
