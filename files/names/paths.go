package names

import (
	"syscall"

	"strake/files"
)

// maxPathBytes bounds the paths in a list of nodes or locks, so that it fits into a reply.
const maxPathBytes = 1 << 20

// findPaths calls found with the value and the path of each inode in wanted, and deletes the inode from
// that map. It stops after maxPathBytes. A file does not know its name, so this may read all names.
func findPaths[T any](v *View, wanted map[files.Inode]T, found func(value T, path string)) {
	var names []entry
	var values []T
	var dirs []files.Inode
	for e := range v.entriesFrom(entries, "") {
		if len(wanted) == 0 {
			break
		}
		if value, ok := wanted[e.inode]; ok {
			names, values, dirs = append(names, e), append(values, value), append(dirs, e.dir)
			delete(wanted, e.inode)
		}
	}
	paths, bytes := v.pathsOf(dirs), 0
	for i := 0; i < len(names) && bytes <= maxPathBytes; i++ {
		path := paths[names[i].dir] + "/" + names[i].name
		found(values[i], path)
		bytes += len(path)
	}
}

// pathsOf returns the paths of some directories, and of those above them. That of the top is empty. A directory knows its parent,
// but not its name, so this reads each parent's names once.
func (v *View) pathsOf(dirs []files.Inode) map[files.Inode]string {
	parents, missing := map[files.Inode]files.Inode{}, map[files.Inode]int{} // missing counts the wanted names of each parent
	for _, dir := range dirs {
		for _, seen := parents[dir]; !seen && dir != files.RootInode; _, seen = parents[dir] {
			in, _ := v.inode(dir)
			parents[dir] = in.parent
			missing[in.parent]++
			dir = in.parent
		}
	}
	paths := map[files.Inode]string{files.RootInode: ""}
	for queue := []files.Inode{files.RootInode}; len(queue) > 0; queue = queue[1:] {
		dir := queue[0]
		for e := range v.entriesFrom(entryPrefix(dir), "") {
			if missing[dir] == 0 {
				break
			}
			if e.kind == syscall.S_IFDIR && parents[e.inode] == dir {
				paths[e.inode] = paths[dir] + "/" + e.name
				missing[dir]--
				queue = append(queue, e.inode)
			}
		}
	}
	return paths
}
