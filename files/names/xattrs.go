package names

import (
	"strings"
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

func xattrPrefix(number files.Inode) string           { return pack(xattrs, uint64(number)) }
func xattrKey(number files.Inode, name string) string { return xattrPrefix(number) + name }

func xattrOf(key string) (number files.Inode, name string) {
	k := keyDecoder(key)
	return k.inode(), k.text()
}

// xattrSize is what an attribute counts towards files.MaxXattrBytes. Its name ends with a zero in a listing.
func xattrSize(name, value string) uint64 { return uint64(len(name) + 1 + len(value)) }

func (v *View) getXattrs(number files.Inode, reply *filespb.Reply) syscall.Errno {
	if _, errno := v.inode(number); errno != 0 {
		return errno
	}
	for key, value := range v.tree.From(xattrPrefix(number), "") {
		_, name := xattrOf(key)
		reply.Xattrs = append(reply.Xattrs, &filespb.Xattr{Name: []byte(name), Value: []byte(value)})
	}
	return 0
}

// setXattr sets or removes an extended attribute. A cache gives its files new inodes, so it stores no
// extended attributes.
func (s *State) setXattr(r *filespb.SetXattr, reply *filespb.Reply) syscall.Errno {
	name, value := string(r.GetXattr().GetName()), string(r.GetXattr().GetValue())
	in, errno := s.inode(files.Inode(r.GetInode()))
	key := xattrKey(in.number, name)
	old, exists := s.tree.Get(key)
	switch {
	case errno != 0:
		return errno
	case s.Cache || !strings.HasPrefix(name, files.XattrPrefix):
		return syscall.EOPNOTSUPP
	case name == files.XattrPrefix || strings.Contains(name, "\x00"):
		return syscall.EINVAL
	case len(name) > files.MaxName:
		return syscall.ERANGE
	case exists && r.MustBeNew:
		return syscall.EEXIST
	case !exists && (r.MustExist || r.Remove):
		return syscall.ENODATA
	}
	before := in.xattrBytes
	if exists {
		in.xattrBytes -= xattrSize(name, old)
	}
	if r.Remove {
		s.delete(key)
	} else {
		in.xattrBytes += xattrSize(name, value)
		if in.xattrBytes > files.MaxXattrBytes || s.IndexFull() || s.NoRoom {
			return syscall.ENOSPC
		}
		if in.xattrBytes > before && !s.Books.HasRoom(in.owners(), in.xattrBytes-before, 0) {
			return syscall.EDQUOT
		}
		s.put(key, value)
	}
	in.ctime = s.now
	s.putInode(&in)
	reply.Attr = s.attr(&in)
	return 0
}

func (s *State) deleteXattrs(in *inode) {
	if in.xattrBytes == 0 {
		return
	}
	for _, row := range s.rows(xattrPrefix(in.number), "", all) {
		s.delete(row.Key)
	}
}
