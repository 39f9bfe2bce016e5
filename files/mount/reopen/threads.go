package reopen

import (
	"slices"
	"sync"

	"strake/files"
)

// threadsKept is the minimum number of recent threads whose last lookup is remembered.
const threadsKept = 8192

// maxLinks is the most symbolic links that Linux follows in one path.
const maxLinks = 40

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
	// linkDirs has the directories in which the thread has found symbolic links since its last
	// open, with the latest at the end.
	linkDirs []files.Inode
}

// get returns a thread's entry. The caller holds mu.
func (l *LastLookups[Name]) get(thread uint32) lookup[Name] {
	if last, ok := l.newer[thread]; ok {
		return last
	}
	return l.older[thread]
}

// put replaces a thread's entry. The caller holds mu.
func (l *LastLookups[Name]) put(thread uint32, last lookup[Name]) {
	if l.newer == nil || len(l.newer) == threadsKept {
		l.older, l.newer = l.newer, map[uint32]lookup[Name]{}
	}
	l.newer[thread] = last
}

// Record notes that a thread has found an inode under a name.
func (l *LastLookups[Name]) Record(thread uint32, name Name, inode files.Inode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.put(thread, lookup[Name]{name, inode, l.get(thread).linkDirs})
}

// NameOf returns the name under which a thread has found an inode, if that was its last lookup.
func (l *LastLookups[Name]) NameOf(thread uint32, inode files.Inode) (Name, bool) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.get(thread)
	return last.name, last.inode == inode
}

// RecordLink notes that a thread has found a symbolic link in a directory.
func (l *LastLookups[Name]) RecordLink(thread uint32, dir files.Inode) {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.get(thread)
	others := slices.DeleteFunc(last.linkDirs, func(other files.Inode) bool { return other == dir })
	if len(others) == maxLinks {
		others = others[1:]
	}
	last.linkDirs = append(others, dir)
	l.put(thread, last)
}

// TakeLinkDirs returns the directories of all links that a thread's open may have followed, and
// forgets them.
func (l *LastLookups[Name]) TakeLinkDirs(thread uint32) []files.Inode {
	l.mu.Lock()
	defer l.mu.Unlock()
	last := l.get(thread)
	if len(last.linkDirs) > 0 {
		l.put(thread, lookup[Name]{name: last.name, inode: last.inode})
	}
	return last.linkDirs
}
