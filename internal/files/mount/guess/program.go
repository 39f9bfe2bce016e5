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

// Inherited reports whether a thread and its ancestors have more opens of a file than they have made
// themselves. otherOpeners returns the threads that have made all such opens but the one in question.
func Inherited(thread uint32, file fusemount.Opened, otherOpeners func() []uint32) bool {
	before := otherOpeners()
	opens := fusemount.CountOpens(thread, file)
	explain := func(openers []uint32) bool {
		foreign := func(opener uint32) bool { return !fusemount.Descends(thread, opener) }
		return len(slices.DeleteFunc(openers, foreign)) >= opens
	}
	// Other threads may have opened or closed the file during the count.
	return opens > 0 && !explain(before) && !explain(otherOpeners())
}
