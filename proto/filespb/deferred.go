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
