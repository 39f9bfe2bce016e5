package namecache

import (
	"slices"
	"strings"
	"time"

	"strake/files"
	"strake/files/coherence"
	"strake/proto/filespb"
)

// Answer returns what the name server would reply to a request now, or nil if the cache cannot tell. The reply has
// neither a clock nor the usage.
func (c *Cache) Answer(r *filespb.Request, now time.Time) *filespb.Reply {
	if lookup := r.GetLookup(); lookup != nil {
		c.scans[files.Inode(lookup.Dir)].note(lookup.Name, now)
	}
	if !now.Before(c.until) && c.Without != coherence.LeasedNames {
		return nil
	}
	return c.answer(r, now)
}

func (c *Cache) answer(r *filespb.Request, now time.Time) *filespb.Reply {
	switch op := r.Op.(type) {
	case *filespb.Request_Lookup:
		return c.lookup(name{files.Inode(op.Lookup.Dir), string(op.Lookup.Name)}, now)
	case *filespb.Request_GetAttr:
		return c.describe(files.Inode(op.GetAttr.Inode), now)
	case *filespb.Request_List:
		return c.list(op.List, now)
	case *filespb.Request_Open:
		if reply := c.describe(files.Inode(op.Open.Inode), now); !op.Open.Write && reply.GetHasExtents() {
			return reply
		}
	}
	return nil
}

// inodeOf returns the inode of a name, which is 0 if that does not exist.
func (c *Cache) inodeOf(n name) (_ files.Inode, known bool) {
	if number, ok := c.directories[n]; ok {
		return number, true
	}
	return c.listings[n.dir].find(n.name)
}

func (c *Cache) lookup(n name, now time.Time) *filespb.Reply {
	number, known := c.inodeOf(n)
	switch {
	case !known || c.guardsName(n):
		return nil
	case number != 0:
		return c.describe(number, now)
	case !isValid(n.name): // The name server returns other errors for invalid names.
		return nil
	}
	return &filespb.Reply{Errno: noSuchName}
}

func isValid(name string) bool {
	return len(name) <= files.MaxName && name != "" && name != "." && name != ".." && !strings.ContainsAny(name, "/\x00")
}

// usable returns an inode whose attributes the cache may show.
func (c *Cache) usable(number files.Inode, now time.Time) (_ inode, ok bool) {
	in, ok := c.inodes[number]
	if !ok || c.guardsInode(number) {
		return inode{}, false
	}
	since, leased := c.timesSince[number]
	hasExactTimes := !isDirectory(in.Attr) || leased && since <= in.clock
	return in, hasExactTimes || c.Evicts && now.Sub(in.at) < files.DirectoryAge
}

// Lend returns for how long the caller may keep a directory's attributes, whose change time it passes. That is 0 unless
// they are under a lease. If they are recalled earlier, the cache calls Revoke.
func (c *Cache) Lend(dir files.Inode, ctime int64, now time.Time) time.Duration {
	in, ok := c.usable(dir, now)
	if !ok || in.Attr.Ctime != ctime || !now.Before(c.until) {
		return 0
	}
	c.lent[dir] = struct{}{}
	return c.until.Sub(now)
}

func (c *Cache) describe(number files.Inode, now time.Time) *filespb.Reply {
	in, ok := c.usable(number, now)
	if !ok {
		return nil
	}
	reply := &filespb.Reply{Attr: in.Attr, Target: in.Target, HasExtents: in.HasExtents, Extents: in.Extents}
	for _, p := range in.positions {
		if slices.ContainsFunc(in.Extents, func(e *filespb.Extent) bool { return e.Volume == p.Volume }) {
			reply.Positions = append(reply.Positions, p)
		}
	}
	return reply
}

func (c *Cache) list(r *filespb.List, now time.Time) *filespb.Reply {
	dir := files.Inode(r.Dir)
	l := c.listings[dir]
	p := l.pageAfter(string(r.After))
	if p == nil || len(p.unknown) > 0 || c.guardsListing(dir) {
		return nil
	}
	first, found := p.search(string(r.After))
	if found {
		first++
	}
	reply := &filespb.Reply{More: !p.final}
	if len(r.After) == 0 {
		reply.Entries = append(reply.Entries, &filespb.Entry{Name: []byte(".."), Inode: uint64(l.parent), Mode: directoryKind})
	}
	for _, e := range p.entries[first:] {
		listed := &filespb.Entry{Name: []byte(e.name), Inode: uint64(e.inode), Mode: e.kind}
		if r.Attributes {
			in, ok := c.usable(e.inode, now)
			if !ok {
				return nil
			}
			listed.Attr = in.Attr
		}
		reply.Entries = append(reply.Entries, listed)
	}
	return reply
}
