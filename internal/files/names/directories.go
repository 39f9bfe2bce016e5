package names

import (
	"syscall"

	"strake/internal/files"
	"strake/internal/files/filespb"
)

// maxWalk bounds a walk towards the root. Renames can make a tree deeper than files.MaxDepth.
const maxWalk = 64 * files.MaxDepth

// depth returns how far a directory is below the root, and whether it is another one or below that.
func (v *View) depth(dir, other uint64) (n int, below bool) {
	for ; dir != other && dir != files.RootInode && n < maxWalk; n++ {
		in, _ := v.inode(dir)
		dir = in.parent
	}
	return n, dir == other || n == maxWalk
}

// full reports whether the index has no room for another name or extent.
func (v *View) full() bool { return v.names >= files.MaxNames || v.tree.Bytes() >= files.MaxIndexBytes }

// ChangesDirectory reports whether a request may move or remove a directory, or change who may use one.
func (v *View) ChangesDirectory(r *filespb.Request) bool {
	var in inode
	switch op := r.Op.(type) {
	case *filespb.Request_Remove:
		return op.Remove.GetDirectory()
	case *filespb.Request_Rename:
		_, in, _ = v.child(op.Rename.GetDir(), op.Rename.GetName())
	case *filespb.Request_SetAttr:
		if a := op.SetAttr; a != nil && (a.Mode != nil || a.Uid != nil || a.Gid != nil) {
			in, _ = v.inode(a.Inode)
		}
	}
	return in.is(syscall.S_IFDIR)
}

func (s *State) touch(dir uint64) {
	in, _ := s.inode(dir)
	in.mtime, in.ctime = s.now, s.now
	s.putInode(&in)
}

func (s *State) link(dir uint64, name []byte, in *inode) {
	s.put(entryKey(dir, name), pack("", in.number, in.mode>>12))
	if s.Cache && in.is(syscall.S_IFREG) {
		s.put(pack(ages, in.version, in.number), pack("", dir)+string(name))
	}
	s.touch(dir)
}

func (s *State) create(session uint64, r *filespb.Create, reply *filespb.Reply) syscall.Errno {
	dir, old, errno := s.child(r.GetDir(), r.GetName())
	switch {
	case errno != 0:
		return errno
	case old.stage != visible && old.writer != session:
		reply.Holder = s.holderOf(&old)
		return syscall.EBUSY
	case old.number != 0:
		return syscall.EEXIST
	case s.full() && (!s.Cache || !s.evict(s.used)):
		return syscall.ENOSPC
	}
	s.lastInode++
	s.names++
	in := inode{number: s.lastInode, mode: uint64(r.Mode) & (syscall.S_IFMT | 0o7777), uid: uint64(r.Uid), gid: uint64(r.Gid),
		version: s.clock, mtime: s.now, ctime: s.now, accessTime: s.now}
	if dir.mode&syscall.S_ISGID != 0 {
		in.gid = dir.gid
	}
	if errno := s.initialize(session, &in, &dir, r.Target); errno != 0 {
		return errno
	}
	s.putInode(&in)
	s.link(dir.number, r.Name, &in)
	reply.Attr, reply.HasExtents = in.attr(), in.is(syscall.S_IFREG)
	return 0
}

// initialize does what depends on the type of a new inode.
func (s *State) initialize(session uint64, in, dir *inode, target []byte) syscall.Errno {
	switch in.mode & syscall.S_IFMT {
	case syscall.S_IFREG:
		s.lock(session, in)
	case syscall.S_IFDIR:
		if depth, _ := s.depth(dir.number, 0); depth >= files.MaxDepth {
			return syscall.ENAMETOOLONG
		}
		in.parent, in.mode = dir.number, in.mode|dir.mode&syscall.S_ISGID
	case syscall.S_IFLNK:
		if len(target) > files.MaxTarget {
			return syscall.ENAMETOOLONG
		}
		in.size = uint64(len(target))
		s.put(pack(targets, in.number), string(target))
	default:
		return syscall.EPERM
	}
	return 0
}

// removable returns why an inode cannot be removed as, or replaced by, a directory or something else.
func (v *View) removable(in *inode, asDirectory bool) syscall.Errno {
	switch isDirectory := in.is(syscall.S_IFDIR); {
	case asDirectory && !isDirectory:
		return syscall.ENOTDIR
	case isDirectory && !asDirectory:
		return syscall.EISDIR
	case isDirectory && len(v.rows(pack(entries, in.number), "", 1)) > 0:
		return syscall.ENOTEMPTY
	}
	return 0
}

func (s *State) remove(r *filespb.Remove) syscall.Errno {
	dir, in, errno := s.child(r.GetDir(), r.GetName())
	if errno == 0 && in.number == 0 {
		errno = syscall.ENOENT
	}
	if errno == 0 {
		errno = s.removable(&in, r.Directory)
	}
	if errno == 0 {
		s.unlink(dir.number, r.Name, &in)
	}
	return errno
}

// unlink removes a name with its inode.
func (s *State) unlink(dir uint64, name []byte, in *inode) {
	s.drop(in, 0, files.MaxFileBytes/files.BlockSize)
	s.delete(entryKey(dir, name))
	s.delete(pack(inodes, in.number))
	if in.writer != 0 {
		s.delete(pack(locks, in.writer, in.number))
	}
	if in.is(syscall.S_IFLNK) {
		s.delete(pack(targets, in.number))
	}
	if s.Cache {
		s.delete(pack(ages, in.version, in.number))
	}
	s.names--
	s.touch(dir)
}

func (s *State) rename(session uint64, r *filespb.Rename) syscall.Errno {
	_, in, errno := s.child(r.GetDir(), r.GetName())
	_, old, toErrno := s.child(r.GetToDir(), r.GetToName())
	switch {
	case errno != 0:
		return errno
	case in.number == 0:
		return syscall.ENOENT
	case toErrno != 0:
		return toErrno
	case old.number != 0 && r.NoReplace:
		return syscall.EEXIST
	case old.number == in.number:
		return 0
	}
	if in.is(syscall.S_IFDIR) {
		if _, below := s.depth(r.ToDir, in.number); below {
			return syscall.EINVAL
		}
		in.parent = r.ToDir
	}
	if old.number != 0 {
		if errno := s.removable(&old, in.is(syscall.S_IFDIR)); errno != 0 {
			return errno
		}
		s.unlink(r.ToDir, r.ToName, &old)
	}
	if in.stage == hiddenClosed && in.writer == session { // its release may come later
		in.stage = visible
	}
	in.ctime = s.now
	s.putInode(&in)
	s.delete(entryKey(r.Dir, r.Name))
	s.link(r.ToDir, r.ToName, &in)
	if r.Dir != r.ToDir {
		s.touch(r.Dir)
	}
	return 0
}

func (s *State) setAttr(r *filespb.SetAttr, reply *filespb.Reply) syscall.Errno {
	in, errno := s.inode(r.GetInode())
	if errno != 0 {
		return errno
	}
	if r.Mode != nil {
		in.mode = in.mode&syscall.S_IFMT | uint64(*r.Mode)&0o7777
	}
	if r.Uid != nil {
		in.uid = uint64(*r.Uid)
	}
	if r.Gid != nil {
		in.gid = uint64(*r.Gid)
	}
	if r.Atime != nil {
		in.accessTime = uint64(*r.Atime)
	}
	if r.Mtime != nil {
		in.mtime = uint64(*r.Mtime)
	}
	in.ctime = s.now
	s.putInode(&in)
	reply.Attr = in.attr()
	return 0
}
