package server

import (
	"maps"

	"strake/files"
	"strake/files/names"
)

// renumbering records that a file has moved, with its blocks, to a new inode. A file system in cache mode
// does that when a complete file is opened for writing, so that its readers keep their version.
type renumbering struct {
	to    files.Inode
	clock files.Clock
}

// renumberings are keyed by the former inode. They are only in memory, so after a name server restarts,
// readers of the former inodes may get a cache miss.
type renumberings map[files.Inode]renumbering

// extend counts each open version of a former inode as open on the new inode too, so that the moved blocks
// are not freed while it is being read. It forgets what no reader can need any more.
func (r renumberings) extend(h *names.Holders) {
	needed := map[files.Inode]bool{}
	for file, versions := range maps.Clone(h.Open) {
		for next, found := r[file]; found; next, found = r[file] {
			needed[file] = true
			file = next.to
			h.Open[file] = append(h.Open[file], versions...)
		}
	}
	maps.DeleteFunc(r, func(former files.Inode, next renumbering) bool { return !needed[former] && next.clock <= h.Clock })
}
