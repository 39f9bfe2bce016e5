package namecache

import (
	"slices"

	"strake/files"
	"strake/files/coherence"
	"strake/proto/filespb"
)

// ownChange is a change that this node has requested. The name server does not invalidate the node's cache
// for it, so the node must guard the affected names and inodes: it bypasses their cache entries while the
// change is pending, and then drops them. Each change in flight has one of the session's request slots.
// Even if the node abandons the request, it can still take effect until a reply arrives for that slot.
type ownChange struct {
	slot   uint32
	names  []name
	inodes []files.Inode
}

// guard registers a numbered request, and returns the inodes that it guards.
func (c *Cache) guard(r *filespb.Request) (inodes []uint64) {
	change := changeOf(r)
	if r.GetRemove() != nil || r.GetRename() != nil {
		for _, n := range change.names {
			// If the inode is cached only under another name, the name server recalls it.
			if number, _ := c.inodeOf(n); number != 0 {
				change.inodes = append(change.inodes, number)
			}
		}
	}
	if len(change.names)+len(change.inodes) > 0 && c.Without != coherence.GuardedChange {
		c.pending = append(c.pending, change)
	}
	for _, number := range change.inodes {
		inodes = append(inodes, uint64(number))
	}
	return inodes
}

// changeOf returns the names and inodes that a request refers to.
func changeOf(r *filespb.Request) ownChange {
	change := ownChange{slot: r.Slot}
	addName := func(dir uint64, text []byte) {
		change.names = append(change.names, name{files.Inode(dir), string(text)})
	}
	addInode := func(number uint64) { change.inodes = append(change.inodes, files.Inode(number)) }
	switch op := r.Op.(type) {
	case *filespb.Request_Create:
		addName(op.Create.Dir, op.Create.Name)
	case *filespb.Request_Link:
		addName(op.Link.Dir, op.Link.Name)
		addInode(op.Link.Inode)
	case *filespb.Request_Remove:
		addName(op.Remove.Dir, op.Remove.Name)
	case *filespb.Request_Rename:
		addName(op.Rename.Dir, op.Rename.Name)
		addName(op.Rename.ToDir, op.Rename.ToName)
	case *filespb.Request_SetAttr:
		addInode(op.SetAttr.Inode)
	case *filespb.Request_SetXattr:
		addInode(op.SetXattr.Inode)
	case *filespb.Request_Commit:
		addInode(op.Commit.Inode)
	}
	return change
}

func (c *Cache) guardsName(n name) bool {
	return slices.ContainsFunc(c.pending, func(p ownChange) bool { return slices.Contains(p.names, n) })
}

func (c *Cache) guardsInode(number files.Inode) bool {
	return slices.ContainsFunc(c.pending, func(p ownChange) bool { return slices.Contains(p.inodes, number) })
}

func (c *Cache) guardsListing(dir files.Inode) bool {
	isInDir := func(n name) bool { return n.dir == dir }
	return c.guardsInode(dir) || slices.ContainsFunc(c.pending, func(p ownChange) bool { return slices.ContainsFunc(p.names, isInDir) })
}

// settle handles the reply to a numbered request, and invalidates what the slot's pending changes affect.
// By then, all earlier requests of that slot have taken effect, or never will.
func (c *Cache) settle(slot uint32, clock files.Clock) {
	inSlot := func(p ownChange) bool { return p.slot == slot }
	for _, p := range c.pending {
		if !inSlot(p) {
			continue
		}
		c.settledAt = max(c.settledAt, clock)
		for _, n := range p.names {
			c.forgetName(n, clock)
		}
		for _, number := range p.inodes {
			c.forgetInode(number, clock)
			delete(c.listings, number)
		}
	}
	c.pending = slices.DeleteFunc(c.pending, inSlot)
}

// forgetName invalidates a name. It always removes the name from c.directories. It invalidates the name in
// its directory's listing, and that directory's attributes, only if they are older than clock.
func (c *Cache) forgetName(n name, clock files.Clock) {
	delete(c.directories, n)
	c.forgetInode(n.dir, clock)
	if p := c.listings[n.dir].pageOf(n.name); p != nil && p.clock < clock {
		if p.unknown == nil {
			p.unknown = map[string]struct{}{}
		}
		p.unknown[n.name] = struct{}{}
		c.size++
	}
}

func (c *Cache) forgetInode(number files.Inode, clock files.Clock) {
	if c.inodes[number].clock < clock {
		delete(c.inodes, number)
	}
}
