package node

import (
	"context"

	"strake/internal/errs"
	"strake/internal/files/filespb"
	"strake/internal/files/locktable"
	"strake/internal/planted"
)

// A program is not told that its lock has ended with the node's session, and another node may have the lock by then. So the
// node fails the locked file's descriptors. The lock may protect other files too, so a program that has lost an exclusive lock
// can change nothing at all until it has released that (F10).

// Program is the holder of an advisory lock.
type Program = locktable.Program

func errLostLock() error {
	return errs.New(errs.LeaseLost, "", "the program's lock has ended with the node's session").
		WithHint("the node was paused or cut off for 20 s, or its mount's process crashed; close the locked file, and open and lock it again")
}

// lose records that the session has ended. The caller holds mu.
func (t *lockTable) lose() {
	if len(t.Held) > 0 && t.file.writers > 0 && !planted.Is(planted.LostLockIgnored) {
		t.file.fail(errLostLock())
	}
	t.Lose()
	t.stored, t.delegated = nil, false
}

// findLosers brings FS.losers up to date. The caller holds mu.
func (fs *FS) findLosers() {
	fs.losers = nil
	for _, f := range sortedValues(fs.files) {
		if f.locks != nil {
			fs.losers = append(fs.losers, f.locks.Losers()...)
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
