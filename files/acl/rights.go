package acl

import "slices"

// Protection is what decides the rights to an inode.
type Protection struct {
	Mode, UID, GID uint32
	ACL            ACL // as the inode keeps it
}

// Allows reports whether a user without privileges, who is in the given groups, has all the wanted rights.
func (p Protection) Allows(uid uint32, groups []uint32, wanted uint32) bool {
	grants := func(rights uint32) bool { return rights&wanted == wanted }
	mask := p.Mode >> 3 & allRights
	switch {
	case uid == p.UID:
		return grants(p.Mode >> 6)
	case (p.ACL == "" || mask == 0) && slices.Contains(groups, p.GID):
		return grants(mask)
	case mask == 0: // Linux then ignores the ACL, so a named user has the rights of the others.
		return grants(p.Mode)
	}
	inSomeGroup := false
	for e := range p.ACL.Entries() {
		isMember := e.Tag == OwningGroup && slices.Contains(groups, p.GID) || e.Tag == NamedGroup && slices.Contains(groups, e.ID)
		// The rights of several groups do not add up.
		if e.Tag == NamedUser && e.ID == uid || isMember && grants(e.Rights) {
			return grants(e.Rights & mask)
		}
		inSomeGroup = inSomeGroup || isMember
	}
	return !inSomeGroup && grants(p.Mode)
}
