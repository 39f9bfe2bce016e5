package names

import (
	"strings"
	"syscall"

	"strake/files/acl"
	"strake/files/kv"
	"strake/proto/filespb"
)

// aclID is the number of a row that holds an ACL. All inodes with equal ACLs share one row. A number is never reused, so a
// salvage cannot give an inode another's ACL. 0 is none.
type aclID uint64

func aclKey(id aclID) string { return pack(acls, uint64(id)) }

func aclIDOf(key string) aclID {
	k := keyDecoder(key)
	return aclID(k.number())
}

// acl returns an ACL, which is empty for the ID 0, and if the rows contradict each other.
func (v *View) acl(id aclID) acl.ACL {
	if id == 0 {
		return ""
	}
	value, _ := v.tree.Get(aclKey(id))
	return acl.ACL(value)
}

// sharedACLs finds the row of an ACL, and counts the inodes that use each row. It is derived from the rows.
type sharedACLs struct {
	ids   map[acl.ACL]aclID
	users map[aclID]int
	// released has the rows that have lost their last user in the current transaction. They may have got another since.
	released []aclID
}

func (v *View) loadACLs() sharedACLs {
	shared := sharedACLs{ids: map[acl.ACL]aclID{}, users: map[aclID]int{}}
	for key, value := range v.tree.From(acls, "") {
		shared.rowChanged(kv.Entry{Deleted: true}, kv.Entry{Key: key, Value: value})
	}
	return shared
}

func (a *sharedACLs) rowChanged(before, after kv.Entry) {
	if !before.Deleted {
		delete(a.ids, acl.ACL(before.Value))
	}
	if !after.Deleted {
		a.ids[acl.ACL(strings.Clone(after.Value))] = aclIDOf(after.Key) // Without a copy, it would keep a whole page of the tree.
	}
}

// count adds an inode to the users of its ACLs, or with the sign -1 subtracts it.
func (a *sharedACLs) count(in *inode, sign int) {
	for _, id := range [...]aclID{in.accessACL, in.defaultACL} {
		if id == 0 {
			continue
		}
		a.users[id] += sign
		if a.users[id] == 0 {
			delete(a.users, id)
			a.released = append(a.released, id)
		}
	}
}

// deleteUnusedACLs ends a transaction that has succeeded.
func (s *State) deleteUnusedACLs() {
	for _, id := range s.acls.released {
		if s.acls.users[id] == 0 {
			s.delete(aclKey(id))
		}
	}
}

// shareACL returns the row of an ACL, and adds one if there is none.
func (s *State) shareACL(list acl.ACL) aclID {
	if list != "" && s.acls.ids[list] == 0 {
		s.lastACL++
		s.put(aclKey(s.lastACL), string(list))
	}
	return s.acls.ids[list]
}

// putACLs gives an inode its ACLs. The caller stores the inode.
func (s *State) putACLs(in *inode, access, inherited acl.ACL) {
	in.accessACL, in.defaultACL = s.shareACL(access), s.shareACL(inherited)
	in.aclBytes = uint64(len(access) + len(inherited))
}

// inheritACLs applies a directory's default ACL, if it has one, to a new inode. umask is as in filespb.Create. The
// caller stores the inode.
func (s *State) inheritACLs(in, dir *inode, umask uint32) {
	inherited := s.acl(dir.defaultACL)
	if inherited == "" || in.is(syscall.S_IFLNK) {
		return
	}
	var access acl.ACL
	in.mode, access = inherited.Inherit(in.mode | umask&0o777)
	if !in.is(syscall.S_IFDIR) {
		inherited = ""
	}
	s.putACLs(in, access, inherited)
}

// setACLs applies the ACLs that are present in a request. The caller stores the inode.
func (s *State) setACLs(in *inode, r *filespb.SetAttr) (errno syscall.Errno) {
	if !r.SetsACL() {
		return 0
	}
	access, inherited := s.acl(in.accessACL), s.acl(in.defaultACL)
	if r.AccessAcl != nil {
		access, errno = acl.Parse(r.AccessAcl)
		in.mode, access = access.Apply(in.mode)
	}
	if r.DefaultAcl != nil && errno == 0 {
		inherited, errno = acl.Parse(r.DefaultAcl)
	}
	bytesBefore, lastBefore := in.aclBytes, s.lastACL
	s.putACLs(in, access, inherited)
	switch {
	case errno != 0:
		return errno
	case in.aclBytes > 0 && (s.Cache || in.is(syscall.S_IFLNK)):
		return syscall.EOPNOTSUPP
	case inherited != "" && !in.is(syscall.S_IFDIR):
		return syscall.EACCES
	case s.lastACL != lastBefore && (s.IndexFull() || s.NoRoom):
		return syscall.ENOSPC
	case in.aclBytes > bytesBefore && !s.Books.HasRoom(in.owners(), in.aclBytes-bytesBefore, 0):
		return syscall.EDQUOT
	}
	return 0
}

// addACLs completes an inode's attributes. If a salvage has lost its access ACL, only the owner keeps rights.
func (v *View) addACLs(in *inode, a *filespb.Attr) {
	if in.accessACL != 0 {
		a.AccessAcl = []byte(v.acl(in.accessACL))
		if len(a.AccessAcl) == 0 {
			a.Mode &^= syscall.S_IRWXG | syscall.S_IRWXO
		}
	}
	if in.defaultACL != 0 {
		a.DefaultAcl = []byte(v.acl(in.defaultACL))
	}
}
