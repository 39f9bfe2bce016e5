package namelease

import (
	"slices"

	"strake/files"
)

// listedInodes says in which held listings each inode was leased. The index cannot answer that, because a
// file records no parent. All nodes share one listedInodes, so a listing costs the same for one holder and
// for a thousand.
type listedInodes struct {
	dirs   map[files.Inode][]files.Inode            // by inode
	inodes map[files.Inode]map[files.Inode]struct{} // by directory
	count  int                                      // the pairs of a directory and an inode
}

func newListedInodes() listedInodes {
	return listedInodes{dirs: map[files.Inode][]files.Inode{}, inodes: map[files.Inode]map[files.Inode]struct{}{}}
}

// add records an inode in a listing. It reports false if there is no room.
func (l *listedInodes) add(dir, inode files.Inode) bool {
	if _, known := l.inodes[dir][inode]; known {
		return true
	}
	if l.count == maxListed {
		return false
	}
	if l.inodes[dir] == nil {
		l.inodes[dir] = map[files.Inode]struct{}{}
	}
	l.inodes[dir][inode] = struct{}{}
	l.dirs[inode] = append(l.dirs[inode], dir)
	l.count++
	return true
}

// isFull reports whether a listing may get no further page.
func (l *listedInodes) isFull(dir files.Inode) bool { return len(l.inodes[dir]) >= maxListedEach }

func (l *listedInodes) removeListing(dir files.Inode) {
	for inode := range l.inodes[dir] {
		l.dirs[inode] = slices.DeleteFunc(l.dirs[inode], func(other files.Inode) bool { return other == dir })
		if len(l.dirs[inode]) == 0 {
			delete(l.dirs, inode)
		}
	}
	l.count -= len(l.inodes[dir])
	delete(l.inodes, dir)
}

func (l *listedInodes) removeInode(inode files.Inode) {
	for _, dir := range l.dirs[inode] {
		delete(l.inodes[dir], inode)
	}
	l.count -= len(l.dirs[inode])
	delete(l.dirs, inode)
}
