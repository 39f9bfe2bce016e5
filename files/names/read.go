package names

import (
	"iter"
	"slices"
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

const (
	// fewExtents is the most extents that a Lookup returns. With them, the node needs no Open.
	fewExtents = 16
	// maxChangedExtents is the most extents that an Open returns as changes. Beyond that, it is cheaper for
	// the node to load the whole list.
	maxChangedExtents = 256
	// pageACLBytes ends a page of entries with large ACLs early, so that it fits into a reply.
	pageACLBytes = 1 << 20
)

// Reads reports whether a request is read-only, and so is served by Read.
func Reads(r *filespb.Request) bool {
	switch op := r.Op.(type) {
	case *filespb.Request_Lookup, *filespb.Request_GetAttr, *filespb.Request_List, *filespb.Request_GetXattrs:
		return true
	case *filespb.Request_Open:
		return !op.Open.GetWrite()
	}
	return false
}

// Read answers a request that changes nothing. It does not check the session.
func (v *View) Read(r *filespb.Request) *filespb.Reply { return v.ReadAt(r, 0) }

// ReadAt is Read for a live file system, at a time in Unix nanoseconds.
func (v *View) ReadAt(r *filespb.Request, now int64) *filespb.Reply {
	session := files.Session(r.Session)
	reply, errno := &filespb.Reply{}, syscall.EINVAL
	switch op := r.Op.(type) {
	case *filespb.Request_Lookup:
		errno = v.lookup(session, op.Lookup, reply)
	case *filespb.Request_GetAttr:
		errno = v.getAttr(files.Inode(op.GetAttr.GetInode()), reply)
	case *filespb.Request_List:
		errno = v.list(session, op.List, now, reply)
	case *filespb.Request_Open:
		errno = v.openForReading(session, op.Open, reply)
	case *filespb.Request_GetXattrs:
		errno = v.getXattrs(files.Inode(op.GetXattrs.GetInode()), reply)
	}
	reply.Errno = uint32(errno)
	return v.Describe(reply)
}

func (v *View) lookup(session files.Session, r *filespb.Lookup, reply *filespb.Reply) syscall.Errno {
	_, in, errno := v.child(files.Inode(r.GetDir()), string(r.GetName()))
	switch {
	case errno != 0:
		return errno
	case in.number == 0:
		return syscall.ENOENT
	case in.hiddenFrom(session):
		return in.hidden()
	}
	v.addFound(&in, reply)
	return 0
}

// addFound adds everything that a lookup returns about an inode.
func (v *View) addFound(in *inode, reply *filespb.Reply) {
	if in.is(syscall.S_IFREG) && in.stage == visible && in.extents <= fewExtents {
		v.addExtents(in.number, reply)
	}
	v.addAttributes(in, reply)
}

func (v *View) getAttr(number files.Inode, reply *filespb.Reply) syscall.Errno {
	in, errno := v.inode(number)
	if errno != 0 {
		return errno
	}
	v.addAttributes(&in, reply)
	return 0
}

// addAttributes also adds the target of a symbolic link, so that the node can follow a link that is removed
// a moment later.
func (v *View) addAttributes(in *inode, reply *filespb.Reply) {
	reply.Attr = v.attr(in)
	if in.is(syscall.S_IFLNK) {
		target, _ := v.tree.Get(targetKey(in.number))
		reply.Target = []byte(target)
	}
}

// list returns a page of entries. The first page begins with "..".
func (v *View) list(session files.Session, r *filespb.List, now int64, reply *filespb.Reply) syscall.Errno {
	dir, errno := v.directory(files.Inode(r.GetDir()))
	if errno != 0 {
		return errno
	}
	if len(r.After) == 0 {
		reply.Entries = append(reply.Entries, &filespb.Entry{Name: []byte(".."), Inode: uint64(dir.parent), Mode: syscall.S_IFDIR})
	}
	first := after(entryKey(dir.number, string(r.After)))
	var aclBytes uint64
	for e := range v.entriesFrom(entryPrefix(dir.number), first) {
		if len(reply.Entries) == files.PageEntries || aclBytes > pageACLBytes {
			reply.More = true
			break
		}
		listed := &filespb.Entry{Name: []byte(e.name), Inode: uint64(e.inode), Mode: e.kind}
		if v.Cache || r.Attributes {
			in, _ := v.inode(e.inode)
			if !in.listedFor(session, now) {
				continue
			}
			if r.Attributes {
				listed.Attr = v.attr(&in)
				aclBytes += in.aclBytes
			}
		}
		reply.Entries = append(reply.Entries, listed)
	}
	return 0
}

func (v *View) openForReading(session files.Session, r *filespb.Open, reply *filespb.Reply) syscall.Errno {
	in, errno := v.regular(files.Inode(r.GetInode()))
	if errno == 0 {
		errno = in.hidden()
	}
	if errno != 0 {
		return errno
	}
	v.addContent(session, &in, files.Clock(r.Since), reply)
	return 0
}

// addContent answers an Open. A log that several nodes write has many extents, of which each commit changes few, so a
// node that has a version gets only what is newer. A version from before its session may be one that a restore has undone.
func (v *View) addContent(session files.Session, in *inode, since files.Clock, reply *filespb.Reply) {
	reply.Attr = v.attr(in)
	if since > files.Clock(session) && v.addChangedExtents(in.number, since, reply) {
		return
	}
	v.addExtents(in.number, reply)
}

// addChangedExtents adds the extents that were committed after a clock, or reports false if they are too many.
func (v *View) addChangedExtents(file files.Inode, since files.Clock, reply *filespb.Reply) bool {
	var changed []extent
	for e := range v.extentsFrom(file, 0) {
		if e.born <= since {
			continue
		}
		if len(changed) == maxChangedExtents {
			return false
		}
		changed = append(changed, e)
	}
	reply.OnlyChanges = true
	for _, e := range changed {
		v.addExtent(e, reply)
	}
	return true
}

// Extents returns a file's extents and the positions of their volumes, even if it is hidden.
func (v *View) Extents(file files.Inode) *filespb.Reply {
	reply := &filespb.Reply{}
	v.addExtents(file, reply)
	return reply
}

func (v *View) addExtents(file files.Inode, reply *filespb.Reply) {
	reply.HasExtents = true
	for e := range v.extentsFrom(file, 0) {
		v.addExtent(e, reply)
	}
}

// addExtent also adds the position up to which a reader must know the log of the extent's volume.
func (v *View) addExtent(e extent, reply *filespb.Reply) {
	number := uint64(e.volume)
	reply.Extents = append(reply.Extents, &filespb.Extent{Block: e.block, Count: e.count, Volume: number, Address: uint64(e.address)})
	listed := slices.ContainsFunc(reply.Positions, func(p *filespb.VolumePosition) bool { return p.Volume == number })
	if !listed {
		vol, _ := v.volume(e.volume)
		reply.Positions = append(reply.Positions, &filespb.VolumePosition{Volume: number, Epoch: vol.flushed.Epoch, Seq: vol.flushed.Seq})
	}
}

// directoryAt is a directory that a walk of the tree has yet to visit.
type directoryAt struct {
	number files.Inode
	path   string
}

// Files returns the path and the attributes of each regular file, breadth first. A file with several names
// is yielded once for each name.
func (v *View) Files() iter.Seq2[string, *filespb.Attr] {
	return func(yield func(string, *filespb.Attr) bool) {
		for queue := []directoryAt{{files.RootInode, ""}}; len(queue) > 0; queue = queue[1:] {
			dir := queue[0]
			for e := range v.entriesFrom(entryPrefix(dir.number), "") {
				in, _ := v.inode(e.inode)
				path := dir.path + "/" + e.name
				// Entering a directory only from its parent ends the walk even if the rows form a cycle.
				if in.is(syscall.S_IFDIR) && in.parent == dir.number && in.number != files.RootInode {
					queue = append(queue, directoryAt{in.number, path})
				} else if in.is(syscall.S_IFREG) && !yield(path, v.attr(&in)) {
					return
				}
			}
		}
	}
}
