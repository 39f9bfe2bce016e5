package namecache

import (
	"slices"
	"sort"
	"strings"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/files"
	"strake/proto/filespb"
)

// listing caches parts of a directory's sorted names.
type listing struct {
	parent files.Inode // known if it has the first page
	pages  []*page     // in order, and without overlaps
}

// page has all names in a range, which begins after the name in after. The range ends with the page's last
// entry, unless the page is final.
type page struct {
	after   string
	entries []entry // in order; empty only in a final page
	final   bool    // there are no later names
	// unknown has the names in the range that the node's own changes may have added, removed or replaced.
	unknown map[string]struct{}
	clock   files.Clock // of the reply
	at      time.Time   // when that call began
}

type entry struct {
	name  string
	inode files.Inode
	kind  uint32
}

// endsBefore reports whether a name lies beyond the page's range.
func (p *page) endsBefore(name string) bool {
	return !p.final && p.entries[len(p.entries)-1].name < name
}

// endsBy reports whether the page's range has nothing that follows a name.
func (p *page) endsBy(name string) bool { return !p.final && p.entries[len(p.entries)-1].name <= name }

// search returns the index of the first entry that is not before a name.
func (p *page) search(name string) (index int, found bool) {
	return slices.BinarySearchFunc(p.entries, name, func(e entry, name string) int { return strings.Compare(e.name, name) })
}

// pageOf returns the page whose range has a name, or nil. The listing may be nil.
func (l *listing) pageOf(name string) *page {
	if l == nil {
		return nil
	}
	i := sort.Search(len(l.pages), func(i int) bool { return !l.pages[i].endsBefore(name) })
	if i == len(l.pages) || l.pages[i].after >= name {
		return nil
	}
	return l.pages[i]
}

// pageAfter returns the page whose range has what directly follows a name, or nil. The listing may be nil.
func (l *listing) pageAfter(name string) *page { return l.pageOf(name + "\x00") }

// find returns the inode of a name, which is 0 if that does not exist. The listing may be nil.
func (l *listing) find(name string) (_ files.Inode, known bool) {
	p := l.pageOf(name)
	if p == nil {
		return 0, false
	}
	if _, unknown := p.unknown[name]; unknown {
		return 0, false
	}
	if i, found := p.search(name); found {
		return p.entries[i].inode, true
	}
	return 0, true
}

// add inserts a page in the place of those that it overlaps.
func (l *listing) add(p *page) {
	first := sort.Search(len(l.pages), func(i int) bool { return !l.pages[i].endsBy(p.after) })
	end := sort.Search(len(l.pages), func(i int) bool { return p.endsBy(l.pages[i].after) })
	l.pages = slices.Replace(l.pages, first, end, p)
}

// addPage caches the entries of a reply. They are the entries that follow the name in after. The first page
// begins with "..".
func (c *Cache) addPage(dir files.Inode, after []byte, reply *filespb.Reply, began time.Time) {
	entries, clock := reply.Entries, files.Clock(reply.Clock)
	l := c.listings[dir]
	if l == nil {
		l = &listing{}
		c.listings[dir] = l
	}
	if len(after) == 0 && len(entries) > 0 {
		l.parent, entries = files.Inode(entries[0].Inode), entries[1:]
		delete(c.demand, dir)
		c.addTimes(dir, clock)
	}
	p := &page{after: string(after), entries: make([]entry, len(entries)), final: !reply.More, clock: clock, at: began}
	c.size += 1 + len(entries) + len(reply.Positions)
	for i, e := range entries {
		p.entries[i] = entry{string(e.Name), files.Inode(e.Inode), e.Mode}
		if e.Leased {
			c.addInode(inode{e, reply.Positions, clock, began})
			c.listed[dir] = append(c.listed[dir], files.Inode(e.Inode))
		}
	}
	if p.final || len(p.entries) > 0 {
		l.add(p)
	}
	c.scans[dir].gotPage()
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
		c.size += len(in.Extents) + proto.Size(in.Attr)/itemBytes // ACLs can make attributes large.
	}
}
