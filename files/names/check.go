package names

import (
	"cmp"
	"fmt"
	"slices"
	"syscall"

	"strake/files"
	"strake/files/acl"
)

// maxProblems bounds what Check returns.
const maxProblems = 100

type checker struct {
	*View
	problems []string
	spans    []span // every address that the checks so far have accounted for
}

// require notes a problem unless ok is set.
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
	c.checkXattrs()
	c.checkACLs()
	c.checkProjects()
	c.checkLocks()
	c.checkBlocksInUse()
	c.checkAddresses()
	return c.problems
}

// checkNames checks that each name has an inode, that each inode has as many names as it says, and that they form a tree.
func (c *checker) checkNames() {
	named := map[files.Inode]uint32{}
	var total uint64
	for e := range c.entriesFrom(entries, "") {
		_, in, errno := c.child(e.dir, e.name)
		c.require(errno == 0 && in.kind() == e.kind, "the name %q in directory %d has no inode", e.name, e.dir)
		named[e.inode]++
		total++
		if in.is(syscall.S_IFDIR) {
			c.require(in.parent == e.dir && in.extraLinks == 0 && c.depth(e.inode) < maxWalk, "directory %d is not below the root", e.inode)
		}
		if c.Cache && in.is(syscall.S_IFREG) {
			place, _ := c.tree.Get(ageKey(in.version, e.inode))
			c.require(place == encodePlace(e.dir, e.name), "inode %d is not in the order of eviction", e.inode)
		}
	}
	c.require(total == c.names, "there are %d names, and the counter says %d", total, c.names)
	named[files.RootInode]++
	for key, value := range c.tree.From(inodes, "") {
		in := inodeOf(key, value)
		c.require(named[in.number] == in.extraLinks+1 && in.number <= c.lastInode, "inode %d has %d names, and says %d", in.number, named[in.number], in.extraLinks+1)
	}
}

// checkXattrs checks that each extended attribute belongs to an inode that counts it.
func (c *checker) checkXattrs() {
	bytes := map[files.Inode]uint64{}
	for key, value := range c.tree.From(xattrs, "") {
		number, name := xattrOf(key)
		_, errno := c.inode(number)
		c.require(errno == 0, "the extended attribute %q belongs to inode %d, which does not exist", name, number)
		bytes[number] += xattrSize(name, value)
	}
	for key, value := range c.tree.From(inodes, "") {
		in := inodeOf(key, value)
		c.require(bytes[in.number] == in.xattrBytes, "inode %d has %d bytes of extended attributes, and says %d", in.number, bytes[in.number], in.xattrBytes)
	}
}

// checkACLs checks that the ACLs of each inode exist, and that each ACL is valid and in use.
func (c *checker) checkACLs() {
	used := map[aclID]bool{}
	for key, value := range c.tree.From(inodes, "") {
		in := inodeOf(key, value)
		used[in.accessACL], used[in.defaultACL] = true, true
		bytes := uint64(len(c.acl(in.accessACL)) + len(c.acl(in.defaultACL)))
		c.require(bytes == in.aclBytes, "inode %d has %d bytes of ACLs, and says %d", in.number, bytes, in.aclBytes)
	}
	for key, value := range c.tree.From(acls, "") {
		_, errno := acl.Parse([]byte(value))
		id := aclIDOf(key)
		c.require(errno == 0 && used[id] && id <= c.lastACL, "ACL %d is invalid, or belongs to no inode", id)
	}
}

// checkProjects checks that each quota has its directory, and that the labels are right unless its walk is unfinished.
// A file may have the label of a project in which it once had another name.
func (c *checker) checkProjects() {
	exists, walked := map[files.Project]bool{}, map[files.Project]bool{}
	for _, p := range c.projects() {
		top, _ := c.inode(p.top)
		c.require(top.hasQuota && top.project == p.id, "the quota of directory %d is inconsistent", p.top)
		exists[p.id], walked[p.id] = true, !c.hasRows(unlabelledPrefix(p.id))
	}
	for key := range c.tree.From(unlabelled, "") {
		id, dir := unlabelledOf(key)
		c.require(exists[id], "directory %d waits for a quota that does not exist", dir)
	}
	if len(exists) == 0 {
		return
	}
	for e := range c.entriesFrom(entries, "") {
		dir, in, _ := c.child(e.dir, e.name)
		isMissing := walked[dir.project] && in.project == 0
		isOther := in.is(syscall.S_IFDIR) && in.project != dir.project && (walked[dir.project] || walked[in.project] && !in.hasQuota)
		c.require(!isMissing && !isOther, "inode %d is not counted for the quota of its directory", e.inode)
	}
}

// checkLocks checks that each row of advisory locks would be found when its session ends, and that no two
// sessions' locks conflict.
func (c *checker) checkLocks() {
	for _, file := range c.LockedFiles() {
		for l := range c.Locks(file) {
			_, listed := c.tree.Get(sessionLocksKey(l.Session, file))
			_, conflicts := c.foreignConflict(file, l)
			c.require(listed && c.SharesLocks(l.Session) && !conflicts, "the advisory locks of inode %d are inconsistent", file)
		}
	}
}

// checkFiles checks each inode, and that every extent belongs to an inode.
func (c *checker) checkFiles() {
	var allBlocks, allExtents uint64
	for key, value := range c.tree.From(inodes, "") {
		in := inodeOf(key, value)
		blocks, count := c.checkExtents(&in)
		allBlocks += blocks
		allExtents += count

		_, locked := c.tree.Get(lockKey(in.writer, in.number))
		c.require(locked == (in.writer != 0) && (locked || in.stage == visible), "the write lock of inode %d is inconsistent", in.number)
	}
	for key, value := range c.tree.From(extents, "") {
		c.spans = append(c.spans, extentOf(key, value).span)
	}
	c.require(allBlocks == c.used && allExtents == uint64(len(c.spans)), "the files have %d blocks, and the counter says %d", allBlocks, c.used)
}

// checkExtents checks that a file's extents lie within it and do not overlap. It returns their blocks and their number.
func (c *checker) checkExtents(in *inode) (blocks, count uint64) {
	var end uint64
	for e := range c.extentsFrom(in.number, 0) {
		c.require(e.count > 0 && e.block >= end && e.end() <= files.Blocks(in.size), "an extent of inode %d is misplaced at block %d", in.number, e.block)
		blocks += e.count
		count++
		end = e.end()
	}
	c.require(blocks == in.blocks && count == in.extents, "inode %d has %d blocks in %d extents, and says %d in %d", in.number, blocks, count, in.blocks, in.extents)
	return blocks, count
}

// checkBlocksInUse checks each volume's count of the blocks in extents and in garbage.
func (c *checker) checkBlocksInUse() {
	for key, value := range c.tree.From(garbage, "") {
		d, _ := garbageOf(key, value)
		c.spans = append(c.spans, d.span)
	}
	for key, value := range c.tree.From(held, "") {
		d, _ := heldOf(key, value)
		c.spans = append(c.spans, d.span)
	}
	blocks := map[files.VolumeNumber]uint64{}
	for _, s := range c.spans {
		blocks[s.volume] += s.count
	}
	for key, value := range c.tree.From(volumes, "") {
		v := volumeOf(key, value)
		c.require(blocks[v.number] == v.blocks, "data volume %d has %d blocks in use, and says %d", v.number, blocks[v.number], v.blocks)
	}
}

// checkAddresses checks that each address in any row was granted, and is in no other row.
func (c *checker) checkAddresses() {
	for key, value := range c.tree.From(discards, "") {
		c.spans = append(c.spans, discardOf(key, value))
	}
	for key, value := range c.tree.From(unclaimed, "") {
		number, start, end := unclaimedOf(key, value)
		c.spans = append(c.spans, span{number, start, uint64(end - start)})
	}
	slices.SortFunc(c.spans, func(a, b span) int {
		return cmp.Or(cmp.Compare(a.volume, b.volume), cmp.Compare(a.address, b.address))
	})
	for i, s := range c.spans {
		v, _ := c.volume(s.volume)
		overlaps := i > 0 && c.spans[i-1].volume == s.volume && c.spans[i-1].limit() > s.address
		c.require(!overlaps && s.limit() <= v.next, "address %d of data volume %d is used twice, or was never granted", s.address, s.volume)
	}
}
