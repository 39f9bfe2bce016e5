package mount

import (
	"context"
	"slices"

	"strake/files/fusemount"
	"strake/internal/call"
)

// This file and databasenames.go have a mount's heuristics for what FUSE does not report: which processes act for
// the holder of a lock, and which files a database uses as shared memory.
//
// Both are best effort. A false positive refuses a call that would have been safe. A false negative leaves a
// program without a safeguard: a database with other file names is not restricted to one node, and a
// process that does not descend from a lock's holder can change files after that lock is lost.
// The mount guesses which processes inherited a lock only if a fusemount.Prober cannot determine that.

// guessProgram is a process that has taken a lock, together with the process that has opened the file if the lock
// belongs to that open file. A shell script opens a lock file, and has flock(1) lock it.
type guessProgram struct {
	Locker, Opener uint32
	// Has reports whether a thread or an ancestor has that open file, and whether the answer is more than
	// a guess. It is nil for a process's own lock.
	Has func(thread uint32) (has, known bool)
}

// Made implements node.Program: it reports whether the call in ctx comes from the lock's holder, or from a
// process that the holder has started.
func (p guessProgram) Made(ctx context.Context) bool {
	id, ok := call.CallerOf(ctx)
	if !ok {
		return false
	}
	thread := id.Thread
	if id.Returned && fusemount.Exited(thread) { // An exited thread may have belonged to any program.
		return true
	}
	if fusemount.Descends(thread, p.Locker) { // A mapping keeps the lock even without a descriptor.
		return true
	}
	if p.Has == nil {
		return false
	}
	has, known := p.Has(thread)
	return has || !known && fusemount.Descends(thread, p.Opener)
}

// guessInherited guesses whether a thread or an ancestor has a descriptor for one particular open of a file. It
// assumes so if they hold more distinct opens of the file than the other opens that they have made can
// explain. otherOpeners returns the threads that have made all such opens but the one in question.
func guessInherited(thread uint32, file fusemount.Opened, otherOpeners func() []uint32) bool {
	before := otherOpeners()
	opens := fusemount.CountOpens(thread, file)
	explain := func(openers []uint32) bool {
		foreign := func(opener uint32) bool { return !fusemount.Descends(thread, opener) }
		return len(slices.DeleteFunc(openers, foreign)) >= opens
	}
	// Other threads may have opened or closed the file during the count.
	return opens > 0 && !explain(before) && !explain(otherOpeners())
}
