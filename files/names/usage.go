package names

import (
	"cmp"
	"slices"
	"syscall"

	"strake/files"
)

// Usage is the space that a set of files uses. A file with several names counts once, except in Names.
type Usage struct {
	UsedBytes     uint64 // in blocks, so without holes
	ApparentBytes uint64 // the sum of the sizes; it saturates instead of overflowing
	Files         uint64 // regular files
	Names         uint64 // of any kind
}

func (u *Usage) add(other Usage) {
	u.UsedBytes += other.UsedBytes
	u.ApparentBytes += min(other.ApparentBytes, ^u.ApparentBytes)
	u.Files += other.Files
	u.Names += other.Names
}

// DirectoryUsage is the usage of all that is below a directory.
type DirectoryUsage struct {
	Usage
	Path string // from the directory that was measured, with a slash before each name

	parent int // its index in the list
}

// TreeUsage is the result of View.UsageBelow.
type TreeUsage struct {
	Total       Usage
	Users       map[uint32]*Usage // by the files' owners
	Directories []DirectoryUsage  // depth first, in the order of their names
}

// charge assigns a name to the nearest listed directory above it.
type charge struct {
	inode     files.Inode
	directory int // an index into the list
}

// UsageBelow measures all that is below a directory, or a single file. It lists the directories down
// to a depth. A file with names in several listed directories counts in the first one.
func (v *View) UsageBelow(top files.Inode, depth int) TreeUsage {
	list, charges := v.chargesBelow(top, depth)
	// One pass over the inodes is several times faster than a search for each, and it brings the
	// names of a file together.
	slices.SortFunc(charges, func(a, b charge) int {
		return cmp.Or(cmp.Compare(a.inode, b.inode), a.directory-b.directory)
	})
	users := map[uint32]*Usage{}
	for key, value := range v.tree.From(inodes, "") {
		if len(charges) == 0 {
			break
		}
		in := inodeOf(key, value)
		usage := in.usage()
		for ; len(charges) > 0 && charges[0].inode <= in.number; charges = charges[1:] {
			if charges[0].inode < in.number { // The rows contradict each other.
				continue
			}
			if users[in.uid] == nil {
				users[in.uid] = &Usage{}
			}
			users[in.uid].add(usage)
			list[charges[0].directory].add(usage)
			usage = Usage{Names: 1}
		}
	}
	for i := len(list) - 1; i > 0; i-- {
		list[list[i].parent].add(list[i].Usage)
	}
	return TreeUsage{Total: list[0].Usage, Users: users, Directories: list[1:]}
}

// usage returns what an inode adds at its first name.
func (in *inode) usage() Usage {
	u := Usage{UsedBytes: in.blocks * files.BlockSize, ApparentBytes: in.size, Names: 1}
	if in.is(syscall.S_IFREG) {
		u.Files = 1
	}
	return u
}

// chargesBelow returns the directories to list, beginning with top, and a charge for each name. It
// does not recurse, because users choose how deep the tree is.
func (v *View) chargesBelow(top files.Inode, depth int) (list []DirectoryUsage, charges []charge) {
	list = []DirectoryUsage{{}}
	if _, errno := v.directory(top); errno != 0 {
		return list, []charge{{inode: top}}
	}
	charges = make([]charge, 0, min(v.names, files.MaxNames)) // Growing it would take longer than the walk.
	type visit struct {
		charge
		name  string
		depth int
	}
	seen := map[files.Inode]bool{top: true} // It ends the walk even if the rows form a cycle.
	for stack := []visit{{charge: charge{inode: top}}}; len(stack) > 0; {
		last := len(stack) - 1
		dir := stack[last]
		stack = stack[:last]
		if dir.depth > 0 && dir.depth <= depth {
			list = append(list, DirectoryUsage{Path: list[dir.directory].Path + "/" + dir.name, parent: dir.directory})
			dir.directory = len(list) - 1
		}
		for e := range v.entriesFrom(entryPrefix(dir.inode), "") {
			c := charge{e.inode, dir.directory}
			charges = append(charges, c)
			if e.kind == syscall.S_IFDIR && !seen[e.inode] {
				seen[e.inode] = true
				stack = append(stack, visit{c, e.name, dir.depth + 1})
			}
		}
		slices.Reverse(stack[last:])
	}
	return list, charges
}
