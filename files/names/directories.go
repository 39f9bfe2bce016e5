package names

import (
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// maxWalk bounds a walk towards the root. Renames can make a tree deeper than files.MaxDepth.
const maxWalk = 64 * files.MaxDepth

// permissionBits is the part of a mode that is not the kind.
const permissionBits = 0o7777

// walkUp follows the parents of a directory until it reaches the root or stop, or has taken maxWalk steps.
func (v *View) walkUp(dir, stop files.Inode) (reached files.Inode, steps int) {
	for dir != stop && dir != files.RootInode && steps < maxWalk {
		in, _ := v.inode(dir)
		dir = in.parent
		steps++
	}
	return dir, steps
}

// depth returns how far a directory is below the root.
func (v *View) depth(dir files.Inode) int {
	_, steps := v.walkUp(dir, 0)
	return steps
}

// mayBeWithin reports whether dir is the same as other, or lies below it. It also returns true if the tree
// is too deep to tell.
func (v *View) mayBeWithin(dir, other files.Inode) bool {
	reached, steps := v.walkUp(dir, other)
	return reached == other || steps == maxWalk
}

// full reports whether the index has no room for another name.
func (v *View) full() bool { return v.names >= files.MaxNames || v.IndexFull() }

// IndexFull reports whether the index has reached its largest size.
func (v *View) IndexFull() bool { return v.tree.Bytes() >= files.MaxIndexBytes }

// touch records that the entries of a directory have changed.
func (s *State) touch(dir files.Inode) {
	in, _ := s.inode(dir)
	in.mtime, in.ctime = s.now, s.now
	s.putInode(&in)
}

// link gives an inode a name. The caller counts the name.
func (s *State) link(dir files.Inode, name string, in *inode) {
	e := entry{dir, name, in.number, in.kind()}
	s.put(e.key(), e.encode())
	if s.Cache && in.is(syscall.S_IFREG) {
		s.put(ageKey(in.version, in.number), encodePlace(dir, name))
	}
	s.touch(dir)
}

func (s *State) create(session files.Session, r *filespb.Create, reply *filespb.Reply) syscall.Errno {
	name := string(r.GetName())
	dir, old, errno := s.child(files.Inode(r.GetDir()), name)
	switch {
	case errno != 0:
		return errno
	case old.hiddenFrom(session):
		reply.Holder = s.Holder(old.writer, old.number)
		return syscall.EBUSY
	case old.number != 0:
		return syscall.EEXIST
	}
	if !s.makeRoomForName() {
		return syscall.ENOSPC
	}
	s.lastInode++
	s.names++
	in := inode{
		number:  s.lastInode,
		mode:    r.Mode & (syscall.S_IFMT | permissionBits),
		uid:     r.Uid,
		gid:     r.Gid,
		version: s.clock,
		mtime:   s.now,
		ctime:   s.now,
		atime:   s.now,
		project: s.projectBelow(&dir),
	}
	if dir.mode&syscall.S_ISGID != 0 {
		in.gid = dir.gid
	}
	s.inheritACLs(&in, &dir, r.Umask)
	if !s.Books.HasRoom(in.owners(), uint64(len(r.Target))+in.aclBytes, 1) || in.is(syscall.S_IFREG) && !s.mayLock(&in) {
		return syscall.EDQUOT
	}
	if errno := s.initialize(session, &in, &dir, r.Target); errno != 0 {
		return errno
	}
	s.putInode(&in)
	s.link(dir.number, name, &in)
	reply.Attr = s.attr(&in)
	reply.HasExtents = in.is(syscall.S_IFREG)
	return 0
}

// makeRoomForName reports whether the index can take another name. A cache evicts files for it.
func (s *State) makeRoomForName() bool {
	if s.NoRoom || s.overSize() {
		return false
	}
	return !s.full() || s.Cache && s.evict(s.used)
}

// initialize sets up the parts of a new inode that depend on its kind.
func (s *State) initialize(session files.Session, in, dir *inode, target []byte) syscall.Errno {
	switch in.kind() {
	case syscall.S_IFREG:
		s.lock(session, in)
	case syscall.S_IFDIR:
		if s.depth(dir.number) >= files.MaxDepth {
			return syscall.ENAMETOOLONG
		}
		in.parent = dir.number
		in.mode |= dir.mode & syscall.S_ISGID
	case syscall.S_IFLNK:
		if len(target) > files.MaxTarget {
			return syscall.ENAMETOOLONG
		}
		in.size = uint64(len(target))
		s.put(targetKey(in.number), string(target))
	case syscall.S_IFIFO, syscall.S_IFSOCK: // Each node's kernel does the rest.
	default:
		return syscall.EPERM
	}
	return 0
}

// addLink gives an inode another name. A cache evicts files by their one name, so it has no hard links.
func (s *State) addLink(r *filespb.Link, reply *filespb.Reply) syscall.Errno {
	name := string(r.GetName())
	dir, old, errno := s.child(files.Inode(r.GetDir()), name)
	in, removed := s.inode(files.Inode(r.GetInode()))
	project := s.projectBelow(&dir)
	switch {
	case errno != 0:
		return errno
	case removed != 0:
		return syscall.ENOENT
	case old.number != 0:
		return syscall.EEXIST
	case s.Cache || in.is(syscall.S_IFDIR):
		return syscall.EPERM
	case !s.mayLink(&in, project):
		return syscall.EXDEV
	case in.extraLinks+1 >= files.MaxLinks:
		return syscall.EMLINK
	case s.full() || s.NoRoom || s.overSize():
		return syscall.ENOSPC
	}
	s.label(&in, project)
	if !s.Books.HasRoom(in.owners(), 0, 1) {
		return syscall.EDQUOT
	}
	s.names++
	in.extraLinks++
	in.ctime = s.now
	s.putInode(&in)
	s.link(dir.number, name, &in)
	s.addAttributes(&in, reply)
	return 0
}

// removable returns why an inode cannot be removed as, or replaced by, a directory or something else.
func (v *View) removable(in *inode, asDirectory bool) syscall.Errno {
	isDirectory := in.is(syscall.S_IFDIR)
	switch {
	case asDirectory && !isDirectory:
		return syscall.ENOTDIR
	case isDirectory && !asDirectory:
		return syscall.EISDIR
	case isDirectory && v.hasRows(entryPrefix(in.number)):
		return syscall.ENOTEMPTY
	}
	return 0
}

func (s *State) remove(r *filespb.Remove, reply *filespb.Reply) syscall.Errno {
	name := string(r.GetName())
	dir, in, errno := s.child(files.Inode(r.GetDir()), name)
	if errno != 0 {
		return errno
	}
	if in.number == 0 {
		return syscall.ENOENT
	}
	if errno := s.removable(&in, r.Directory); errno != 0 {
		return errno
	}
	noteLastName(&in, reply)
	s.unlink(dir.number, name, &in)
	return 0
}

// noteLastName adds a file that is about to lose a name to the reply, if it has no other.
func noteLastName(in *inode, reply *filespb.Reply) {
	if in.is(syscall.S_IFREG) && in.extraLinks == 0 {
		reply.Nameless = []uint64{uint64(in.number)}
	}
}

// unlink removes a name. If it was the last name, it also removes the inode.
func (s *State) unlink(dir files.Inode, name string, in *inode) {
	s.delete(entryKey(dir, name))
	s.names--
	s.touch(dir)
	if in.extraLinks == 0 {
		s.deleteInode(in)
		return
	}
	in.extraLinks--
	in.ctime = s.now
	s.putInode(in)
}

// deleteInode removes an inode that has no name. A node that has the file open keeps its extents, which are garbage from now on.
// Its advisory locks stay too.
func (s *State) deleteInode(in *inode) {
	s.drop(in, 0, maxFileBlocks)
	s.delete(inodeKey(in.number))
	s.deleteXattrs(in)
	if in.hasQuota {
		s.deleteProject(in.project)
	}
	if in.writer != 0 {
		s.delete(lockKey(in.writer, in.number))
		s.relocked = append(s.relocked, in.number)
	}
	if in.is(syscall.S_IFLNK) {
		s.delete(targetKey(in.number))
	}
	if s.Cache {
		s.delete(ageKey(in.version, in.number))
	}
}

func (s *State) rename(session files.Session, r *filespb.Rename, reply *filespb.Reply) syscall.Errno {
	dir, name := files.Inode(r.GetDir()), string(r.GetName())
	toDir, toName := files.Inode(r.GetToDir()), string(r.GetToName())
	from, in, errno := s.child(dir, name)
	to, replaced, toErrno := s.child(toDir, toName)
	switch {
	case errno != 0:
		return errno
	case in.number == 0:
		return syscall.ENOENT
	case toErrno != 0:
		return toErrno
	case replaced.number != 0 && r.NoReplace:
		return syscall.EEXIST
	case replaced.number == in.number:
		return 0
	}
	if in.is(syscall.S_IFDIR) {
		if s.mayBeWithin(toDir, in.number) {
			return syscall.EINVAL
		}
		in.parent = toDir
	}
	if errno := s.move(&in, &from, &to); errno != 0 {
		return errno
	}
	if replaced.number != 0 {
		if errno := s.removable(&replaced, in.is(syscall.S_IFDIR)); errno != 0 {
			return errno
		}
		noteLastName(&replaced, reply)
		s.unlink(toDir, toName, &replaced)
	}
	// A rename after a close says that the file is complete. The kernel may send the release later.
	if in.stage == hiddenClosed && in.writer == session {
		in.stage = visible
	}
	in.ctime = s.now
	s.putInode(&in)
	s.delete(entryKey(dir, name))
	s.link(toDir, toName, &in)
	if dir != toDir {
		s.touch(dir)
	}
	return 0
}
