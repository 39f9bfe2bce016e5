package names

import (
	"strake/files"
	"strake/proto/filespb"
)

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
