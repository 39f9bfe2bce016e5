package filespb

// Unless returns the part of a deferred change that still applies to an inode with the given mode, uid and
// gid. It leaves out each of these three attributes whose value is no longer the one in former.
func (r *SetAttr) Unless(former *SetAttr, mode, uid, gid uint32) *SetAttr {
	left := &SetAttr{Atime: r.Atime}
	if mode == former.GetMode() {
		left.Mode = r.Mode
	}
	if uid == former.GetUid() {
		left.Uid = r.Uid
	}
	if gid == former.GetGid() {
		left.Gid = r.Gid
	}
	return left
}

// SetsACL reports whether a request sets or removes an ACL.
func (r *SetAttr) SetsACL() bool { return r != nil && (r.AccessAcl != nil || r.DefaultAcl != nil) }

// ChangesRights reports whether a request sets more than times.
func (r *SetAttr) ChangesRights() bool {
	return r != nil && (r.Mode != nil || r.Uid != nil || r.Gid != nil || r.SetsACL())
}
