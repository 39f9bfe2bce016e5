package server

import (
	"maps"

	"strake/internal/files"
	"strake/internal/files/names"
)

// renumbering is the new inode that a cache has given to a file, with the file's blocks, when it was opened for writing.
type renumbering struct {
	to    files.Inode
	clock files.Clock
}

// renumberings are keyed by the former inode. They are only in memory, so after a name server restarts,
// readers of the former inodes may get a cache miss.
type renumberings map[files.Inode]renumbering

// extend lets the readers of former inodes hold the blocks that have moved to the new inodes. It forgets
// what no reader can need any more.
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
