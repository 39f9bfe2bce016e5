package openfile

import (
	"fmt"
	"slices"

	"strake/files/node/blockmap"
)

// writeAccess says why the node may change a file.
type writeAccess int

const (
	// noAccess means that the node must take the write lock first.
	noAccess writeAccess = iota
	// writeLocked means that the node has the write lock, and lists it in its heartbeats.
	writeLocked
	// unlinked means that the file was removed. It needs no lock, and nothing can be committed.
	unlinked
)

// state says where a file's uncommitted changes are. The package's comment has the transitions and
// the invariants.
type state string

const (
	// clean means that there are no uncommitted changes.
	clean state = "clean"
	// dirty means that the changes are in the buffer and in data volumes, and in the redo log if they fit.
	dirty state = "dirty"
	// undecided means that only the redo log has the changes, and that they may conflict with another
	// node's changes or depend on a lost lock.
	undecided state = "undecided"
	// interrupted means that only the redo log has the changes, and that the next commit may replay it.
	interrupted state = "interrupted"
	// failed means that the changes are lost, and that the file has not yet rolled back to its last commit.
	failed state = "failed"
)

func (s state) livesInLog() bool { return s == undecided || s == interrupted }

// state computes the file's state. The state is not stored, because any task can record a failure while the
// task that holds busy is still handling an earlier one. The most severe failure decides. The caller holds
// mu.
func (f *file) state() state {
	switch {
	case f.unsettled != nil:
		return failed
	case f.interrupted != nil && (f.writeAccess == noAccess || len(f.lostLockOwners) > 0):
		return undecided
	case f.interrupted != nil:
		return interrupted
	case f.changed:
		return dirty
	}
	return clean
}

// currentState is state for a caller that does not hold mu.
func (f *file) currentState() state {
	f.table.mu.Lock()
	defer f.table.mu.Unlock()
	return f.state()
}

func (f *file) locked() bool  { return f.writeAccess == writeLocked }
func (f *file) removed() bool { return f.writeAccess == unlinked }

// gainLock records that the node has acquired the write lock. The caller holds mu.
func (f *file) gainLock() {
	if f.writeAccess == noAccess {
		f.writeAccess = writeLocked
	}
}

// dropLock records that the node no longer counts on the write lock. The caller holds mu.
func (f *file) dropLock() {
	if f.writeAccess == writeLocked {
		f.writeAccess = noAccess
	}
}

// CheckInvariants returns an error that names a broken invariant. It is for simulations, which can
// call it while all of the node's tasks are waiting.
func (t *Table) CheckInvariants() error {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, f := range sortedValues(t.files) {
		if broken := f.brokenInvariant(); broken != "" {
			return fmt.Errorf("inode %d is %s, and breaks %s", f.inode, f.state(), broken)
		}
	}
	return nil
}

func (f *file) brokenInvariant() string {
	hasDirtyExtents := slices.ContainsFunc(f.extents, func(e blockmap.Extent) bool { return e.Dirty })
	switch s := f.state(); {
	case s == clean && (hasDirtyExtents || f.growth != 0 || f.attr.Size != f.committed.size):
		return "O1"
	case s == dirty && f.writeAccess == noAccess:
		return "O2"
	case s.livesInLog() && !f.canRedo():
		return "O3"
	case f.locked() && f.table.Conn.Session() == 0:
		return "O4"
	case f.failedWriters < 0 || f.failedWriters > f.writers || f.writers > f.refs:
		return "O5"
	}
	return ""
}
