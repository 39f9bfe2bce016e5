package filespb

// Unless returns the part of a deferred change that still applies to an inode with some permissions and an owner. It leaves out
// each of those three that no longer has its former value.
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
