package connection

import (
	"strake/files"
	"strake/files/node/attrs"
	"strake/proto/filespb"
)

// This file builds the requests that several parts of a node send to the name server.

// GetAttrRequest asks for an inode's attributes.
func GetAttrRequest(inode files.Inode) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: uint64(inode)}}}
}

// SetAttrRequest changes an inode's attributes.
func SetAttrRequest(r *filespb.SetAttr) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_SetAttr{SetAttr: r}}
}

// ListRequest asks for a page of a directory's entries after a name.
func ListRequest(dir files.Inode, after string, attributes bool) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_List{List: &filespb.List{Dir: uint64(dir), After: []byte(after), Attributes: attributes}}}
}

// OpenRequest asks for a file's extents. If since is not 0, the node already has the extents of that version.
func OpenRequest(inode files.Inode, since files.Clock) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_Open{Open: &filespb.Open{Inode: uint64(inode), Since: uint64(since)}}}
}

// LockRequest is like OpenRequest, but also asks for the file's write lock.
func LockRequest(inode files.Inode, since files.Clock, truncate bool) *filespb.Request {
	r := OpenRequest(inode, since)
	r.GetOpen().Write, r.GetOpen().Truncate = true, truncate
	return r
}

// CreateRequest asks for a new inode of a kind, with the permissions in mode.
func CreateRequest(dir files.Inode, name string, kind, mode uint32, by attrs.Creator) *filespb.Request {
	masked := mode & by.Umask & 0o777
	create := &filespb.Create{Dir: uint64(dir), Name: []byte(name), Mode: kind | mode&attrs.PermissionBits&^masked, Uid: by.UID, Gid: by.GID, Umask: masked}
	return &filespb.Request{Op: &filespb.Request_Create{Create: create}}
}
