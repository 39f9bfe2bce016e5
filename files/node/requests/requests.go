package requests

import (
	"strake/files"
	"strake/files/node/attrs"
	"strake/proto/filespb"
)

// GetAttr asks for an inode's attributes.
func GetAttr(inode files.Inode) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: uint64(inode)}}}
}

// SetAttr changes an inode's attributes.
func SetAttr(r *filespb.SetAttr) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_SetAttr{SetAttr: r}}
}

// List asks for a page of a directory's entries after a name.
func List(dir files.Inode, after string, attributes bool) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_List{List: &filespb.List{Dir: uint64(dir), After: []byte(after), Attributes: attributes}}}
}

// Open asks for a file's extents. If since is not 0, the node already has the extents of that version.
func Open(inode files.Inode, since files.Clock) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_Open{Open: &filespb.Open{Inode: uint64(inode), Since: uint64(since)}}}
}

// Lock is like Open, but also asks for the file's write lock.
func Lock(inode files.Inode, since files.Clock, truncate bool) *filespb.Request {
	r := Open(inode, since)
	r.GetOpen().Write, r.GetOpen().Truncate = true, truncate
	return r
}

// Create asks for a new inode of a kind, with the permissions in mode.
func Create(dir files.Inode, name string, kind, mode, uid, gid uint32) *filespb.Request {
	create := &filespb.Create{Dir: uint64(dir), Name: []byte(name), Mode: kind | mode&attrs.PermissionBits, Uid: uid, Gid: gid}
	return &filespb.Request{Op: &filespb.Request_Create{Create: create}}
}
