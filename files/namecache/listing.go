package namecache

import (
	"slices"
	"time"

	"strake/files"
	"strake/proto/filespb"
)

// listing caches a prefix of a directory's sorted names.
type listing struct {
	parent   files.Inode
	entries  []entry // in order
	complete bool    // there are no later names
	// unknown has the names that the node's own changes may have added, removed or replaced.
	unknown map[string]struct{}
	clock   files.Clock // of the first page
	at      time.Time   // when the call for the first page began
}

type entry struct {
	name  string
	inode files.Inode
	kind  uint32
}

// search returns the index of the first entry that is not before a name.
func (l *listing) search(name string) (index int, found bool) {
	return slices.BinarySearchFunc(l.entries, name, func(e entry, name string) int {
		switch {
		case e.name < name:
			return -1
		case e.name > name:
			return 1
		}
		return 0
	})
}

// find returns the inode of a name, which is 0 if that does not exist. The listing may be nil.
func (l *listing) find(name string) (_ files.Inode, known bool) {
	if l == nil {
		return 0, false
	}
	if _, unknown := l.unknown[name]; unknown {
		return 0, false
	}
	i, found := l.search(name)
	if found {
		return l.entries[i].inode, true
	}
	return 0, l.complete || i < len(l.entries)
}

// continuesAfter reports whether the page after a name would extend the listing, which may be nil.
func (l *listing) continuesAfter(name []byte) bool {
	if l == nil || l.complete || len(l.entries) == 0 || len(l.entries) >= maxListed {
		return false
	}
	return l.entries[len(l.entries)-1].name == string(name)
}

// addPage caches the entries of a reply. They are the entries that follow the name in after. The first page
// begins with "..".
func (c *Cache) addPage(dir files.Inode, after []byte, reply *filespb.Reply, began time.Time) {
	l, entries, clock := c.listings[dir], reply.Entries, files.Clock(reply.Clock)
	switch {
	case len(after) == 0 && len(entries) > 0:
		l = &listing{parent: files.Inode(entries[0].Inode), clock: clock, at: began}
		c.listings[dir], entries = l, entries[1:]
		delete(c.demand, dir)
		c.addTimes(dir, clock)
	case !l.continuesAfter(after):
		return
	}
	l.complete = !reply.More
	l.entries = slices.Grow(l.entries, len(entries))
	c.size += 1 + len(entries) + len(reply.Positions)
	for _, e := range entries {
		l.entries = append(l.entries, entry{string(e.Name), files.Inode(e.Inode), e.Mode})
		if e.Leased {
			c.addInode(inode{e, reply.Positions, clock, began})
		}
	}
}

// addInode caches an inode. Of two replies it keeps the newer, because a directory's times may differ.
func (c *Cache) addInode(in inode) {
	number := files.Inode(in.Attr.GetInode())
	known, ok := c.inodes[number]
	if !ok {
		c.size++
	}
	if known.clock <= in.clock {
		c.inodes[number] = in
		c.size += len(in.Extents)
	}
}
