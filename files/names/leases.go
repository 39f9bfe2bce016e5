package names

import (
	"syscall"

	"strake/files"
	"strake/files/namelease"
	"strake/proto/filespb"
)

// This file derives from the rows the information that package namelease needs. A cache leases only
// directories, because it can evict any file in any transaction.

// These keep a leased page small. An inode beyond them needs a call of its own.
const (
	longestLeasedTarget = 256
	largestLeasedACLs   = 1024 // bytes
)

// ChangeOf returns the leasable objects that a request may change. It returns none for the common kinds of
// refused request, so that those requests do not wait for any lease.
func (v *View) ChangeOf(r *filespb.Request) (c namelease.Change) {
	switch op := r.Op.(type) {
	case *filespb.Request_Create:
		if dir, old, errno := v.child(files.Inode(op.Create.GetDir()), string(op.Create.GetName())); errno == 0 && old.number == 0 {
			v.addChange(&c, dir.number)
		}
	case *filespb.Request_Link:
		linked, _ := v.inode(files.Inode(op.Link.GetInode()))
		v.addChange(&c, files.Inode(op.Link.GetDir()), linked)
	case *filespb.Request_Remove:
		dir, in, _ := v.child(files.Inode(op.Remove.GetDir()), string(op.Remove.GetName()))
		mayEvictFirst := v.Cache && op.Remove.GetDirectory()
		if in.number != 0 && (mayEvictFirst || v.removable(&in, op.Remove.Directory) == 0) {
			v.addChange(&c, dir.number, in)
		}
	case *filespb.Request_Rename:
		dir, in, _ := v.child(files.Inode(op.Rename.GetDir()), string(op.Rename.GetName()))
		toDir, replaced, errno := v.child(files.Inode(op.Rename.GetToDir()), string(op.Rename.GetToName()))
		if in.number != 0 && errno == 0 {
			v.addChange(&c, dir.number, in)
			v.addChange(&c, toDir.number, replaced)
		}
	case *filespb.Request_SetAttr:
		in, _ := v.inode(files.Inode(op.SetAttr.GetInode()))
		if a := op.SetAttr; in.is(syscall.S_IFDIR) && !a.ChangesRights() {
			v.addChange(&c, in.number)
		} else {
			v.addChange(&c, 0, in)
		}
	case *filespb.Request_SetXattr: // The attributes say whether there are any.
		in, _ := v.inode(files.Inode(op.SetXattr.GetInode()))
		v.addChange(&c, 0, in)
	case *filespb.Request_Commit:
		v.addChange(&c, 0, inode{number: files.Inode(op.Commit.GetInode())})
	}
	return c
}

// addChange adds a directory's listing and some inodes, except those with the number 0.
func (v *View) addChange(c *namelease.Change, dir files.Inode, changed ...inode) {
	if dir != 0 && !v.Cache {
		c.Listings = append(c.Listings, dir)
	}
	for _, in := range changed {
		if in.is(syscall.S_IFDIR) || in.number != 0 && !v.Cache {
			c.Inodes = append(c.Inodes, in.number)
		}
	}
}

// Directory returns the attributes of a directory, or nil if there is none.
func (v *View) Directory(number files.Inode) *filespb.Attr {
	dir, errno := v.directory(number)
	if errno != 0 {
		return nil
	}
	return v.attr(&dir)
}

// AddListing completes this view's reply to a List or a Lookup with a listing that can be leased. It reports false if there
// is none, or if a Lookup's directory has more entries than the node wants.
func (v *View) AddListing(r *filespb.Request, reply *filespb.Reply) bool {
	session, errno := files.Session(r.Session), syscall.Errno(reply.Errno)
	if v.Cache || errno != 0 && errno != syscall.ENOENT {
		return false
	}
	if lookup := r.GetLookup(); lookup != nil {
		if v.hasMoreEntries(files.Inode(lookup.Dir), min(int(r.Cache.GetEntries()), files.PageEntries-1)) {
			return false
		}
		v.list(session, &filespb.List{Dir: lookup.Dir}, 0, reply) // The lookup has found the directory.
	}
	for _, e := range reply.Entries {
		if string(e.Name) != ".." {
			v.describeEntry(session, e, reply)
		}
	}
	return true
}

func (v *View) hasMoreEntries(dir files.Inode, most int) bool {
	for range v.tree.From(entryPrefix(dir), "") {
		if most == 0 {
			return true
		}
		most--
	}
	return false
}

// describeEntry adds what a lookup would find. It leaves out a file that another node is writing, which is about to change.
func (v *View) describeEntry(session files.Session, e *filespb.Entry, reply *filespb.Reply) {
	in, errno := v.inode(files.Inode(e.Inode))
	isWritten := in.writer != 0 && in.writer != session
	if errno != 0 || isWritten || in.aclBytes > largestLeasedACLs || in.is(syscall.S_IFLNK) && in.size > longestLeasedTarget {
		return
	}
	found := filespb.Reply{Positions: reply.Positions}
	v.addFound(&in, &found)
	e.Leased, e.Attr, e.Target, e.HasExtents, e.Extents = true, found.Attr, found.Target, found.HasExtents, found.Extents
	reply.Positions = found.Positions
}
