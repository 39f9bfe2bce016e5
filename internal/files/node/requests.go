package node

import (
	"strake/internal/files"
	"strake/internal/files/filespb"
)

// These functions build the requests that several operations send.

func getAttrRequest(inode files.Inode) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_GetAttr{GetAttr: &filespb.GetAttr{Inode: uint64(inode)}}}
}

func setAttrRequest(r *filespb.SetAttr) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_SetAttr{SetAttr: r}}
}

func listRequest(dir files.Inode, after string, attributes bool) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_List{List: &filespb.List{Dir: uint64(dir), After: []byte(after), Attributes: attributes}}}
}

// openRequest asks for a file's extents. If since is not 0, the node has those of that version.
func openRequest(inode files.Inode, since files.Clock) *filespb.Request {
	return &filespb.Request{Op: &filespb.Request_Open{Open: &filespb.Open{Inode: uint64(inode), Since: uint64(since)}}}
}

// lockRequest is openRequest that also asks for the file's write lock.
func lockRequest(inode files.Inode, since files.Clock, truncate bool) *filespb.Request {
	r := openRequest(inode, since)
	r.GetOpen().Write, r.GetOpen().Truncate = true, truncate
	return r
}

// createRequest asks for a new inode of a kind, with the permissions in mode.
func createRequest(dir files.Inode, name string, kind, mode, uid, gid uint32) *filespb.Request {
	create := &filespb.Create{Dir: uint64(dir), Name: []byte(name), Mode: kind | mode&permissionBits, Uid: uid, Gid: gid}
	return &filespb.Request{Op: &filespb.Request_Create{Create: create}}
}

func closeSessionRequest(session files.Session) *filespb.Request {
	return &filespb.Request{Session: uint64(session), Op: &filespb.Request_CloseSession{CloseSession: &filespb.CloseNodeSession{}}}
}
