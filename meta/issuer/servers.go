package issuer

import (
	"context"
	"fmt"
	"maps"
	"path"
	"slices"
	"time"

	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/meta/consensus"
	"strake/meta/state"
	"strake/proto/pb"
)

// memberInterval is how often the leader checks the certificates of the metadata servers.
const memberInterval = time.Minute

// serverName names a chunk server or a metadata server. It is stored, and appears in messages.
type serverName string

// chunkServerName returns the name of a chunk server.
func chunkServerName(id layout.ServerID) serverName { return serverName(fmt.Sprintf("server %d", id)) }

// memberName returns the name of a metadata server.
func memberName(address string) serverName { return serverName("metadata server " + address) }

func (p serverName) key(keyID string) string { return string(p) + "/" + keyID }

// NoteServer records that the caller is a chunk server. It does not block.
func (s *Service) NoteServer(ctx context.Context, id layout.ServerID) {
	s.noteServerKey(chunkServerName(id), network.Caller(ctx).Peer)
}

func (s *Service) noteServerKey(at serverName, p identity.Peer) {
	if p.Leaf() != nil {
		h := holderOf(p.Identity, p.Leaf())
		s.note(row{serverKeys, at.key(h.KeyID)}, h)
	}
}

// noteMembers records the certificates of the metadata servers that were not checked recently.
func (s *Service) noteMembers(ctx context.Context, visited map[string]time.Time) {
	maps.DeleteFunc(visited, func(_ string, at time.Time) bool { return time.Since(at) > memberInterval })
	due := slices.DeleteFunc(s.members(), func(addr string) bool { return !visited[addr].IsZero() })
	peers := s.inspect(ctx, due)
	for _, addr := range due {
		visited[addr] = time.Now()
		s.noteServerKey(memberName(addr), peers[addr])
		s.noteUse(peers[addr])
	}
}

// RemoveServer removes a chunk server. With revoke, the same log entry revokes the keys that no
// other server uses.
func (s *Service) RemoveServer(ctx context.Context, id layout.ServerID, revoke bool) (*pb.RemoveServerReply, error) {
	cmd, r := state.RemoveServer{Server: id}, &pb.RemoveServerReply{}
	if s.Policy.Credentials == nil {
		return r, s.Store.Do(ctx, cmd)
	}
	if err := s.saveHolders(ctx); err != nil {
		return nil, err
	}
	err := s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		var all []serverName
		for _, server := range tx.Servers() {
			all = append(all, chunkServerName(server.ID))
		}
		keys, warnings := s.accessOf(tx.View, chunkServerName(id), all)
		for _, key := range keys {
			if revoke && requireCertificate(ctx) == nil && putRevocation(tx, key) == nil {
				r.Revoked = append(r.Revoked, key)
			} else {
				r.Warnings = append(r.Warnings, "its certificate can still read every volume; unless it rejoins: strake ca revoke "+key)
			}
		}
		for key := range serverKeys.All(tx, chunkServerName(id).key("")) {
			serverKeys.Delete(tx, key)
		}
		tx.Also, r.Warnings = cmd, append(r.Warnings, warnings...)
		return nil
	})
	s.Policy.Credentials.Revoke(s.revoked())
	return r, err
}

// MemberAccess says what access a metadata server keeps after its removal.
func (s *Service) MemberAccess(ctx context.Context, address string) *pb.RemoveMemberReply {
	r := &pb.RemoveMemberReply{}
	if s.Policy.Credentials == nil {
		return r
	}
	_ = s.saveHolders(ctx) // an unknown key gets a warning
	var all []serverName
	for _, member := range s.members() {
		all = append(all, memberName(member))
	}
	r.KeyIds, r.Warnings = s.accessOf(s.Store.View(), memberName(address), all)
	if _, err := s.authority(); err == nil {
		r.Warnings = append(r.Warnings, "it has the CA's key, with which it can make any certificate; unless it rejoins, delete its credentials and run: strake ca rotate")
	}
	return r
}

// accessOf returns the valid keys that server has used and no other server in all has used. It also returns
// warnings about the access that its machine keeps.
func (s *Service) accessOf(view *state.View, server serverName, all []serverName) (keys, warnings []string) {
	if serverKeys.Count(view, server.key("")) == 0 {
		return nil, []string{"the cell does not know its certificate, which stays valid; find its key with `strake access ls`, and revoke that: strake ca revoke KEY-ID"}
	}
	others := slices.DeleteFunc(all, func(p serverName) bool { return p == server })
	for _, h := range serverKeys.All(view, server.key("")) {
		switch user := otherUser(view, others, h.KeyID); {
		case s.Policy.Credentials.IsRevoked(h.Name) || s.Policy.Credentials.IsRevoked(h.KeyID):
		case user != "":
			warnings = append(warnings, fmt.Sprintf("the certificate of %s stays valid, because %s; once no server needs it: strake ca revoke %s", h.Name, user, h.KeyID))
		default:
			keys, warnings = append(keys, h.KeyID), append(warnings, s.otherRoles(view, h)...)
		}
	}
	slices.Sort(warnings)
	return keys, slices.Compact(warnings)
}

// otherUser says which other server uses a key or might, or returns "".
func otherUser(view *state.View, others []serverName, keyID string) string {
	for _, at := range others {
		if _, ok := serverKeys.Get(view, at.key(keyID)); ok {
			return string(at) + " has used it too"
		}
		if serverKeys.Count(view, at.key("")) == 0 {
			return "the cell has not seen which one " + string(at) + " uses"
		}
	}
	return ""
}

// otherRoles warns of the certificates that have a server's name and another role. It names keys, because
// a replacement machine may have the same name, or may get it later.
func (s *Service) otherRoles(view *state.View, h holder) (warnings []string) {
	for _, role := range identity.RoleNames() {
		name := role + "/" + path.Base(h.Name)
		if name == h.Name {
			continue
		}
		for _, other := range s.unrevoked(name) {
			switch twin, found := issuedWith(view, other, h.Name); {
			case !found:
				warnings = append(warnings, fmt.Sprintf("%s stays valid, and may be this machine's; unless `strake ca show` prints its key on another machine: strake ca revoke %s", name, other.KeyID))
			case twin.KeyID == h.KeyID:
				warnings = append(warnings, fmt.Sprintf("its certificate %s stays valid; if the whole machine is retired: strake ca revoke %s", name, other.KeyID))
			}
		}
	}
	return warnings
}

// issuedWith returns the holder of a name that was certified closest in time to h, if one command may have certified both.
func issuedWith(view *state.View, h holder, name string) (twin holder, found bool) {
	nearest := time.Minute
	for _, other := range holders.All(view, name+"/") {
		if apart := time.Duration(other.FirstIssued - h.FirstIssued).Abs(); apart < nearest && h.FirstIssued != 0 {
			twin, found, nearest = other, true, apart
		}
	}
	return twin, found
}
