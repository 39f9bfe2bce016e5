package names

import (
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// maxPathBytes bounds the paths in a list of nodes, so that it fits into a reply.
const maxPathBytes = 1 << 20

// Nodes returns the sessions, each with the paths of the files whose write locks it holds. most limits the
// paths per session.
func (v *View) Nodes(most int) (list []*filespb.Node) {
	writers := map[files.Inode]*filespb.Node{}
	for session, owner := range v.Sessions() {
		node := &filespb.Node{Session: uint64(session), Owner: owner, SharesLocks: v.SharesLocks(session)}
		list = append(list, node)
		for key := range v.tree.From(lockPrefix(session), "") {
			node.Locks++
			if node.Locks <= uint64(most) {
				writers[holdingOf[files.Inode](key)] = node
			}
		}
	}
	findPaths(v, writers, func(node *filespb.Node, path string) { node.Writing = append(node.Writing, []byte(path)) })
	return list
}

// AddPaths gives each file one of its paths, if it has any.
func (v *View) AddPaths(list []*filespb.LockedFile) {
	wanted := map[files.Inode]*filespb.LockedFile{}
	for _, file := range list {
		if _, errno := v.inode(files.Inode(file.Inode)); errno == 0 {
			wanted[files.Inode(file.Inode)] = file
		}
	}
	findPaths(v, wanted, func(file *filespb.LockedFile, path string) { file.Path = []byte(path) })
}

// findPaths calls found with the value and the path of each inode in wanted, and deletes the inode from
// that map. It stops after maxPathBytes. A file does not know its name, so this may read all names.
func findPaths[T any](v *View, wanted map[files.Inode]T, found func(value T, path string)) {
	bytes := 0
	directories := map[files.Inode]string{files.RootInode: ""}
	for e := range v.entriesFrom(entries, "") {
		if len(wanted) == 0 || bytes > maxPathBytes {
			return
		}
		if value, ok := wanted[e.inode]; ok {
			path := v.pathOf(e.dir, directories) + "/" + e.name
			found(value, path)
			bytes += len(path)
			delete(wanted, e.inode)
		}
	}
}

// pathOf returns the path of a directory. known has the paths that were found so far, and gets the new ones.
func (v *View) pathOf(dir files.Inode, known map[files.Inode]string) string {
	if path, ok := known[dir]; ok {
		return path
	}
	known[dir] = "?" // This placeholder breaks cycles, and remains if the rows are inconsistent.
	in, _ := v.inode(dir)
	for e := range v.entriesFrom(entryPrefix(in.parent), "") {
		if e.inode == dir && e.kind == syscall.S_IFDIR {
			known[dir] = v.pathOf(in.parent, known) + "/" + e.name
			break
		}
	}
	return known[dir]
}
