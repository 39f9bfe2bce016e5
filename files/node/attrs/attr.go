package attrs

import (
	"syscall"

	"strake/files"
	"strake/proto/filespb"
)

// PermissionBits is the part of a mode that is not the kind.
const PermissionBits = 0o7777

// Attr holds the attributes of an inode. Times are in Unix nanoseconds.
type Attr struct {
	Inode               files.Inode
	Mode, UID, GID      uint32
	Size, Blocks        uint64
	Atime, Mtime, Ctime int64
	Version             files.Clock // changes with each commit
	ExtraLinks          uint32      // the number of its names, minus one
	HasXattrs           bool
	// Target is the target of a symbolic link. Only Lookup sets it.
	Target string
}

// Of converts the attributes in a reply.
func Of(a *filespb.Attr) Attr {
	return Attr{
		Inode:   files.Inode(a.Inode),
		Mode:    a.Mode,
		UID:     a.Uid,
		GID:     a.Gid,
		Size:    a.Size,
		Blocks:  a.Blocks,
		Atime:   a.Atime,
		Mtime:   a.Mtime,
		Ctime:   a.Ctime,
		Version: files.Clock(a.Version),

		ExtraLinks: a.ExtraLinks,
		HasXattrs:  a.HasXattrs,
	}
}

// With returns the attributes after a request has set some of them.
func (a Attr) With(r *filespb.SetAttr) Attr {
	if r.Mode != nil {
		a.Mode = a.Mode&syscall.S_IFMT | *r.Mode&PermissionBits
	}
	set(&a.UID, r.Uid)
	set(&a.GID, r.Gid)
	set(&a.Atime, r.Atime)
	set(&a.Mtime, r.Mtime)
	return a
}

func set[T any](field, value *T) {
	if value != nil {
		*field = *value
	}
}

// Unprivileged returns a mode without the set-user-ID bit and, if the group may execute the file, without
// the set-group-ID bit.
func Unprivileged(mode uint32) uint32 {
	if mode&syscall.S_IXGRP != 0 {
		mode &^= syscall.S_ISGID
	}
	return mode &^ syscall.S_ISUID
}
