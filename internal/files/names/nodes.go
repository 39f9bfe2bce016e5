package names

import (
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// maxPathBytes bounds the paths in a list of nodes, so that it fits into a reply.
const maxPathBytes = 1 << 20

// Nodes returns the sessions, each with the paths of up to most files whose locks it has. A file does not know its name, so
// this reads all names if there is any lock.
func (v *View) Nodes(most int) (list []*filespb.Node) {
	writers := map[uint64]*filespb.Node{} // by inode
	for session, owner := range v.Sessions() {
		node, prefix := &filespb.Node{Session: session, Owner: owner}, pack(locks, session)
		list = append(list, node)
		for key := range v.tree.From(prefix, "") {
			node.Locks++
			if node.Locks <= uint64(most) {
				var number uint64
				unpack(key[len(prefix):], &number)
				writers[number] = node
			}
		}
	}
	bytes, paths := 0, map[uint64]string{files.RootInode: ""}
	for key, value := range v.tree.From(entries, "") {
		if len(writers) == 0 || bytes > maxPathBytes {
			break
		}
		var dir, number uint64
		unpack(value, &number)
		if node := writers[number]; node != nil {
			name := unpack(key[1:], &dir)
			path := v.pathOf(dir, paths) + "/" + name
			node.Writing = append(node.Writing, []byte(path))
			bytes += len(path)
			delete(writers, number)
		}
	}
	return list
}

// pathOf returns the path of a directory. known has the paths that were found so far, and gets the new ones.
func (v *View) pathOf(dir uint64, known map[uint64]string) string {
	if path, ok := known[dir]; ok {
		return path
	}
	known[dir] = "?" // if the rows contradict each other
	in, _ := v.inode(dir)
	prefix := pack(entries, in.parent)
	for key, value := range v.tree.From(prefix, "") {
		var number, kind uint64
		unpack(value, &number, &kind)
		if number == dir && kind<<12 == syscall.S_IFDIR {
			known[dir] = v.pathOf(in.parent, known) + "/" + key[len(prefix):]
			break
		}
	}
	return known[dir]
}
