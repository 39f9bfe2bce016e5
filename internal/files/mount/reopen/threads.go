package reopen

import (
	"sync"

	"strake/internal/files"
)

// threadsKept is how many threads may make a lookup before the last one of another thread can be
// forgotten.
const threadsKept = 8192

// LastLookups remembers the last name that each thread has found. The kernel's request to open a
// file has only the inode, which may have been renamed since, but the kernel restarts the open with
// the name that the thread used. The zero value is ready, and safe for concurrent use.
type LastLookups[Name any] struct {
	mu sync.Mutex
	// Nothing tells the mount that a thread has ended. So when newer is full it becomes older,
	// whose entries are dropped.
	newer, older map[uint32]lookup[Name]
}

// lookup is a name and the inode that it led to.
type lookup[Name any] struct {
	name  Name
	inode files.Inode
}

// Record notes that a thread has found an inode under a name.
func (l *LastLookups[Name]) Record(thread uint32, name Name, inode files.Inode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.newer == nil || len(l.newer) == threadsKept {
		l.older, l.newer = l.newer, map[uint32]lookup[Name]{}
	}
	l.newer[thread] = lookup[Name]{name, inode}
}

// NameOf returns the name under which a thread has found an inode, if that was its last lookup.
func (l *LastLookups[Name]) NameOf(thread uint32, inode files.Inode) (Name, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last, ok := l.newer[thread]
	if !ok {
		last = l.older[thread]
	}
	return last.name, last.inode == inode
}
