package attrs

import (
	"syscall"

	"strake/files"
	"strake/files/acl"
	"strake/files/quota"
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
	// AccessACL lacks the rights that the mode has: see package acl.
	AccessACL, DefaultACL acl.ACL
	Project               files.Project
	// Target is the target of a symbolic link. Only Lookup sets it.
	Target string
}

// Creator describes the process that creates an inode.
type Creator struct {
	UID, GID uint32
	// Umask has the rights to leave out, unless the directory has a default ACL.
	Umask uint32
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
		AccessACL:  acl.ACL(a.AccessAcl),
		DefaultACL: acl.ACL(a.DefaultAcl),
		Project:    files.Project(a.Project),
	}
}

// Owners returns the accounts that a file is charged to.
func (a Attr) Owners() quota.Owners { return quota.Owners{UID: a.UID, GID: a.GID, Project: a.Project} }

// Protection returns what decides the rights to the inode.
func (a Attr) Protection() acl.Protection {
	return acl.Protection{Mode: a.Mode, UID: a.UID, GID: a.GID, ACL: a.AccessACL}
}

// With returns the attributes after a request has set some of them.
func (a Attr) With(r *filespb.SetAttr) Attr {
	if r.AccessAcl != nil {
		a.Mode, a.AccessACL = acl.ACL(r.AccessAcl).Apply(a.Mode)
	}
	if r.DefaultAcl != nil {
		a.DefaultACL = acl.ACL(r.DefaultAcl)
	}
	if r.Mode != nil {
		a.Mode = a.Mode&syscall.S_IFMT | *r.Mode&PermissionBits
	}
	if r.ClearSetgid {
		a.Mode &^= syscall.S_ISGID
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
