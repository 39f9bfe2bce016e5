package names

import (
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

func (s *State) setAttr(r *filespb.SetAttr, reply *filespb.Reply) syscall.Errno {
	in, errno := s.inode(files.Inode(r.GetInode()))
	if errno != 0 {
		return errno
	}
	if errno := s.setACLs(&in, r); errno != 0 {
		return errno
	}
	in.set(r)
	in.ctime = s.now
	s.putInode(&in)
	reply.Attr = s.attr(&in)
	return 0
}

// set applies the attributes that are present in a request, apart from the ACLs.
func (in *inode) set(r *filespb.SetAttr) {
	if r.Mode != nil {
		in.mode = in.kind() | *r.Mode&permissionBits
	}
	if r.ClearSetgid {
		in.mode &^= syscall.S_ISGID
	}
	if r.Uid != nil {
		in.uid = *r.Uid
	}
	if r.Gid != nil {
		in.gid = *r.Gid
	}
	if r.Atime != nil {
		in.atime = *r.Atime
	}
	if r.Mtime != nil {
		in.mtime = *r.Mtime
	}
}
