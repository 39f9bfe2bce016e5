package names

import (
	"cmp"
	"fmt"
	"iter"
	"slices"
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// maxProblems bounds what Check returns.
const maxProblems = 100

type checker struct {
	*View
	problems []string
	ranges   []extent // every address that is accounted for
}

func (c *checker) require(ok bool, format string, args ...any) {
	if !ok && len(c.problems) < maxProblems {
		c.problems = append(c.problems, fmt.Sprintf(format, args...))
	}
}

// Check returns the ways in which the rows contradict each other.
func (v *View) Check() []string {
	c := &checker{View: v}
	c.checkNames()
	c.checkFiles()
	c.checkVolumes()
	return c.problems
}

func (c *checker) checkNames() {
	named := map[uint64]bool{}
	for key, value := range c.tree.From(entries, "") {
		var dir, number, kind uint64
		name := unpack(key[1:], &dir)
		unpack(value, &number, &kind)
		_, in, errno := c.child(dir, []byte(name))
		c.require(errno == 0 && in.mode>>12 == kind && !named[number], "the name %q in directory %d has no inode of its own", name, dir)
		if named[number] = true; in.is(syscall.S_IFDIR) {
			depth, _ := c.depth(number, 0)
			c.require(in.parent == dir && depth < maxWalk, "directory %d is not below the root", number)
		}
		if c.Cache && in.is(syscall.S_IFREG) {
			where, _ := c.tree.Get(pack(ages, in.version, number))
			c.require(where == key[1:], "inode %d is not in the order of eviction", number)
		}
	}
	c.require(uint64(len(named)) == c.names, "there are %d names, and the counter says %d", len(named), c.names)
	for key := range c.tree.From(inodes, "") {
		var number uint64
		unpack(key[1:], &number)
		c.require((named[number] || number == files.RootInode) && number <= c.lastInode, "inode %d has no name", number)
	}
}

func (c *checker) checkFiles() {
	var total, listed uint64
	for key, value := range c.tree.From(inodes, "") {
		var number, blocks, count, end uint64
		unpack(key[1:], &number)
		in := inodeOf(number, value)
		for e := range c.extentsFrom(number, 0) {
			c.require(e.count > 0 && e.block >= end && e.end() <= files.Blocks(in.size), "an extent of inode %d is misplaced at block %d", number, e.block)
			blocks, count, end = blocks+e.count, count+1, e.end()
		}
		c.require(blocks == in.blocks && count == in.extents, "inode %d has %d blocks in %d extents, and says %d in %d", number, blocks, count, in.blocks, in.extents)
		_, locked := c.tree.Get(pack(locks, in.writer, number))
		c.require(locked == (in.writer != 0) && (locked || in.stage == visible), "the lock of inode %d is inconsistent", number)
		total, listed = total+blocks, listed+count
	}
	for key, value := range c.tree.From(extents, "") {
		_, e := extentOf(key, value)
		c.ranges = append(c.ranges, e)
	}
	c.require(total == c.used && listed == uint64(len(c.ranges)), "the files have %d blocks, and the counter says %d", total, c.used)
}

func (c *checker) checkVolumes() {
	for _, table := range []string{garbage, held} {
		for key, value := range c.tree.From(table, "") {
			var e extent
			unpack(key[1:], new(uint64), &e.volume, &e.address)
			unpack(value, &e.count)
			c.ranges = append(c.ranges, e)
		}
	}
	blocks := map[uint64]uint64{}
	for _, e := range c.ranges {
		blocks[e.volume] += e.count
	}
	for key, value := range c.tree.From(volumes, "") {
		v := volumeOf(key, value)
		c.require(blocks[v.number] == v.blocks, "data volume %d has %d blocks in use, and says %d", v.number, blocks[v.number], v.blocks)
	}
	for key, value := range c.tree.From(discards, "") {
		var e extent
		unpack(key[1:], &e.volume, &e.address)
		unpack(value, &e.count)
		c.ranges = append(c.ranges, e)
	}
	for key, value := range c.tree.From(unclaimed, "") {
		var e extent
		unpack(key[1:], &e.volume, &e.count)
		unpack(value, &e.address)
		c.ranges = append(c.ranges, extent{volume: e.volume, address: e.address, count: e.count - e.address})
	}
	slices.SortFunc(c.ranges, func(a, b extent) int {
		return cmp.Or(cmp.Compare(a.volume, b.volume), cmp.Compare(a.address, b.address))
	})
	for i, e := range c.ranges {
		v, _ := c.volume(e.volume)
		overlaps := i > 0 && c.ranges[i-1].volume == e.volume && c.ranges[i-1].address+c.ranges[i-1].count > e.address
		c.require(!overlaps && e.address+e.count <= v.next, "address %d of data volume %d is used twice, or was never granted", e.address, e.volume)
	}
}

// Files returns the path and the inode of each regular file.
func (v *View) Files() iter.Seq2[string, *filespb.Attr] {
	return func(yield func(string, *filespb.Attr) bool) {
		type directory struct {
			number uint64
			path   string
		}
		for queue := []directory{{files.RootInode, ""}}; len(queue) > 0; queue = queue[1:] {
			dir, prefix := queue[0], pack(entries, queue[0].number)
			for key, value := range v.tree.From(prefix, "") {
				var number uint64
				unpack(value, &number)
				in, _ := v.inode(number)
				path := dir.path + "/" + key[len(prefix):]
				if in.is(syscall.S_IFDIR) && in.parent == dir.number && number != files.RootInode {
					queue = append(queue, directory{number, path})
				} else if in.is(syscall.S_IFREG) && !yield(path, in.attr()) {
					return
				}
			}
		}
	}
}

// Extents returns a file's extents and the positions of their volumes, even if it is hidden.
func (v *View) Extents(inode uint64) *filespb.Reply {
	reply := &filespb.Reply{}
	v.addExtents(inode, reply)
	return reply
}
