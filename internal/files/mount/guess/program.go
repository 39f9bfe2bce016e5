package guess

import (
	"context"
	"slices"

	"strake/internal/caller"
	"strake/internal/fusemount"
)

// Program is a process that has taken a lock, with the one that has opened the file if the lock
// belongs to that open file. A shell script opens a lock file, and has flock(1) lock it.
type Program struct {
	Locker, Opener uint32
	// Inherited reports whether a thread has the open file from a parent that may have exited. It
	// is nil for a process's own lock.
	Inherited func(thread uint32) bool
}

// Made implements node.Program. The processes that those two have started count too.
func (p Program) Made(ctx context.Context) bool {
	id, ok := caller.Of(ctx)
	if !ok {
		return false
	}
	thread := id.Thread
	if id.Returned && fusemount.Exited(thread) { // It may have been any program's.
		return true
	}
	return fusemount.Descends(thread, p.Locker) || fusemount.Descends(thread, p.Opener) || p.Inherited != nil && p.Inherited(thread)
}

// Inherited reports whether a thread has a file with some name open, although it descends from
// none of the threads that have made the file's other opens.
func Inherited(thread uint32, name string, otherOpeners []uint32) bool {
	explains := func(opener uint32) bool { return fusemount.Descends(thread, opener) }
	return fusemount.HasOpen(thread, name) && !slices.ContainsFunc(otherOpeners, explains)
}
