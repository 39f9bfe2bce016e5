package attrs

import (
	"syscall"

	"strake/proto/filespb"
)

// Deferred holds the attributes that a file's next commit sets. The time of the last write is not among them,
// because every commit can carry that time.
type Deferred struct {
	Set *filespb.SetAttr // nil if there are none
	// Former has the mode and the owner that Set replaces. If another node changes one of them first, its change stays.
	Former *filespb.SetAttr
}

// Add records a change of attributes. before holds the file's attributes before the change, whose ACL it must keep.
func (d *Deferred) Add(r *filespb.SetAttr, before Attr) {
	if d.Set == nil {
		d.Set = &filespb.SetAttr{}
		d.Former = &filespb.SetAttr{Mode: new(before.Mode & PermissionBits), Uid: new(before.UID), Gid: new(before.GID)}
	}
	if r.Mode != nil || r.AccessAcl != nil { // cp sets a mode through an ACL that says no more than that.
		d.Set.Mode = new(before.With(r).Mode & PermissionBits)
	}
	replace(&d.Set.Uid, r.Uid)
	replace(&d.Set.Gid, r.Gid)
	replace(&d.Set.Atime, r.Atime)
}

func replace[T any](field **T, value *T) {
	if value != nil {
		*field = new(*value)
	}
}

// Over returns the attributes that the name server will have after the commit, given its current attributes a.
func (d Deferred) Over(a Attr) Attr {
	if d.Set == nil {
		return a
	}
	return a.With(d.Set.Unless(d.Former, a.Mode&PermissionBits, a.UID, a.GID))
}

// ChangesRights reports whether the commit sets the mode or the owner.
func (d Deferred) ChangesRights() bool {
	return d.Set.ChangesRights()
}

// OnlyWidens reports whether everyone keeps their rights through a change, and no set-user-ID or
// set-group-ID bit is set afterwards.
func OnlyWidens(from, to Attr) bool {
	const setID = syscall.S_ISUID | syscall.S_ISGID
	keepsBits := from.Mode&^to.Mode == 0 && to.Mode&setID == 0
	keepsOwner := from.UID == to.UID || from.UID == 0 // Root needs no rights.
	groupIsLikeOthers := from.Mode>>3&7 == from.Mode&7 && from.AccessACL == ""
	// Linux ignores an ACL while its mask is empty, so the first right in the mask can take one from a named user.
	activatesACL := from.AccessACL != "" && from.Mode&syscall.S_IRWXG == 0 && to.Mode&syscall.S_IRWXG != 0
	keepsACL := from.AccessACL == to.AccessACL && from.DefaultACL == to.DefaultACL && !activatesACL
	return keepsBits && keepsOwner && keepsACL && (from.GID == to.GID || groupIsLikeOthers)
}
