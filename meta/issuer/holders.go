package issuer

import (
	"context"
	"crypto/x509"
	"encoding/hex"
	"maps"
	"slices"
	"time"

	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/meta/consensus"
	"strake/meta/state/table"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

const (
	// holders has the certificates that the cell has issued or seen in use, by ROLE/NAME/KEY-ID.
	// Access checks never depend on this table, because it lacks certificates that were signed elsewhere
	// and not yet used.
	holders table.Table[holder] = "key-holders"
	// serverKeys has the certificates that servers have used, by serverName and key ID.
	serverKeys table.Table[holder] = "server-keys"
	// creators maps a key ID to the ROLE/NAME and key ID of whoever created the join token with which that
	// key was certified.
	creators table.Table[[]string] = "key-creators"

	maxHolders = 1 << 16
	// maxUnsaved bounds the holders that one update adds, and those that it deletes. Each holder takes two
	// rows of the update.
	maxUnsaved = 250
	// useInterval is how far the stored time of a holder's last use may lag, in seconds.
	useInterval = 3600
)

type holder struct {
	Name    string   `cbor:"1,keyasint,omitempty"` // ROLE/NAME
	KeyID   string   `cbor:"2,keyasint,omitempty"`
	Tenants []string `cbor:"3,keyasint,omitempty"`
	Expires int64    `cbor:"4,keyasint,omitempty"` // Unix time, as are Until, Issued and LastUsed

	ReadOnly    bool   `cbor:"5,keyasint,omitempty" since:"10"`
	Until       int64  `cbor:"6,keyasint,omitempty" since:"10"`
	Issuer      string `cbor:"7,keyasint,omitempty" since:"10"` // the authority key ID, if the cell's own CA signed it
	Issued      int64  `cbor:"8,keyasint,omitempty" since:"10"`
	FirstIssued int64  `cbor:"9,keyasint,omitempty" since:"10"` // in Unix nanoseconds
	LastUsed    int64  `cbor:"10,keyasint,omitempty" since:"10"`

	creator []string // the value for the creators table, or, for an agent's user, its node (identity.Sponsor)
	mapped  bool     // a local user whom a node's agent has certified for an hour; kept only in memory
}

func holderOf(id identity.Identity, cert *x509.Certificate) holder {
	h := holder{Name: id.String(), KeyID: identity.KeyID(cert), Tenants: id.Tenants, Expires: cert.NotAfter.Unix(), ReadOnly: id.ReadOnly, Until: id.UntilUnix(),
		Issued: cert.NotBefore.Unix(), FirstIssued: ca.FirstIssued(cert).UnixNano()}
	if identity.BuiltIn(cert) {
		h.Issuer = hex.EncodeToString(cert.AuthorityKeyId)
	}
	return h
}

// merge returns the newer of two certificates of one key, or other if they are equally old. The result has
// the later of their last uses.
func (h holder) merge(other holder) holder {
	if other.Issued < h.Issued {
		h, other = other, h
	}
	other.LastUsed = max(h.LastUsed, other.LastUsed)
	if other.creator == nil {
		other.creator = h.creator
	}
	return other
}

func (h holder) key() string { return h.Name + "/" + h.KeyID }

// row is the address of a holder in one of the two tables.
type row struct {
	table table.Table[holder]
	key   string
}

// noteCaller records the use of the caller's certificate.
func (s *Service) noteCaller(ctx context.Context) { s.noteUse(network.Caller(ctx).Peer) }

func (s *Service) noteUse(p identity.Peer) {
	if p.Leaf() != nil {
		h := holderOf(p.Identity, p.Leaf())
		h.LastUsed, h.creator = time.Now().Unix(), identity.Sponsor(p.Leaf())
		h.mapped = h.creator != nil
		s.noteHolder(h)
	}
}

// NoteChain records the use of a certificate that only a gateway has seen, if the cell trusts it.
func (s *Service) NoteChain(encoded []byte) {
	chain, err := identity.ParseCertificates(encoded)
	if err != nil || s.Policy.Credentials == nil {
		return
	}
	if peer, err := s.Policy.Credentials.VerifyAt(chain, x509.ExtKeyUsageClientAuth, time.Now()); err == nil {
		s.noteUse(peer)
	}
}

// noteIssued records a certificate that the authority has just signed. creator identifies who created the
// join token, if one was used.
func (s *Service) noteIssued(id identity.Identity, signed []byte, creator []string) {
	chain, _ := identity.ParseCertificates(signed) // the authority has encoded it
	h := holderOf(id, chain[0])
	h.creator = creator
	s.noteHolder(h)
}

func (s *Service) noteHolder(h holder) {
	s.holdersMu.Lock()
	if s.recent == nil || len(s.recent) == maxHolders {
		s.recent = map[string]holder{}
	}
	if h.LastUsed != 0 { // an open connection keeps showing an older certificate
		h = h.merge(s.recent[h.key()])
	} else {
		h = s.recent[h.key()].merge(h)
	}
	s.recent[h.key()] = h
	s.holdersMu.Unlock()
	if !h.mapped {
		s.note(row{holders, h.key()}, h)
	}
}

// note queues a row for saving, unless the stored row is up to date. It may drop the row, because the
// holder's next call queues it again.
func (s *Service) note(at row, h holder) {
	was, _ := at.table.Get(s.Store.View(), at.key)
	h = was.merge(h)
	if was.Expires >= h.Expires && was.Issuer == h.Issuer && was.Issued == h.Issued && h.LastUsed-was.LastUsed < useInterval {
		return
	}
	s.holdersMu.Lock()
	defer s.holdersMu.Unlock()
	if s.unsaved == nil {
		s.unsaved = map[row]holder{}
	}
	if len(s.unsaved) < maxUnsaved {
		s.unsaved[at] = h
	}
}

// saveHolders stores the queued rows.
func (s *Service) saveHolders(ctx context.Context) error {
	s.holdersMu.Lock()
	queued := maps.Clone(s.unsaved)
	s.holdersMu.Unlock()
	if len(queued) == 0 {
		return nil
	}
	err := s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		room := makeRoom(tx)
		for at, h := range queued {
			if _, known := at.table.Get(tx, at.key); room || known || at.table == serverKeys {
				at.table.Put(tx, at.key, h)
				if h.creator != nil {
					creators.Put(tx, h.KeyID, h.creator)
				}
			}
		}
		return nil
	})
	s.holdersMu.Lock()
	defer s.holdersMu.Unlock()
	if err == nil {
		maps.DeleteFunc(s.unsaved, func(at row, h holder) bool { return queued[at].Expires == h.Expires })
	}
	return err
}

// makeRoom reports whether the table of holders may grow. If not, it deletes some that have expired.
func makeRoom(tx *consensus.Tx) bool {
	if holders.Count(tx, "") < maxHolders {
		return true
	}
	deleted := 0
	for key, h := range holders.All(tx, "") {
		if h.Expires < time.Now().Unix() && deleted < maxUnsaved {
			holders.Delete(tx, key)
			creators.Delete(tx, h.KeyID)
			deleted++
		}
	}
	return false
}

// unrevoked returns the holders of a ROLE/NAME that are not revoked.
func (s *Service) unrevoked(name string) (list []holder) {
	for _, h := range holders.All(s.Store.View(), name+"/") {
		if !s.isRevoked(h) {
			list = append(list, h)
		}
	}
	return list
}

func (s *Service) isRevoked(h holder) bool {
	subjects := []string{h.Name, h.KeyID}
	if h.mapped {
		subjects = append(subjects, h.creator...)
	}
	if len(h.Tenants) == 1 {
		subjects = append(subjects, h.Name+"/"+h.Tenants[0])
	}
	return slices.ContainsFunc(subjects, s.Policy.Credentials.IsRevoked)
}

// RecordTenants records the tenants that have volumes, or that a valid certificate or a token names. In a cell
// without TLS it does nothing.
func (s *Service) RecordTenants(ctx context.Context) error {
	if s.Policy.Credentials == nil {
		return nil
	}
	if err := s.saveHolders(ctx); err != nil {
		return err
	}
	var named []string
	for _, h := range holders.All(s.Store.View(), "") {
		if !s.isRevoked(h) {
			named = append(named, h.Tenants...)
		}
	}
	for _, g := range grants.All(s.Store.View(), "") {
		named = append(named, g.Tenants...)
	}
	return tenancy.RecordExisting(ctx, s.Store, named)
}

// ListHolders implements pb.TrustServer.
func (s *Service) ListHolders(ctx context.Context, r *pb.ListHoldersRequest) (*pb.ListHoldersReply, error) {
	if err := requireCertificate(ctx); err != nil {
		return nil, err
	}
	if err := s.saveHolders(ctx); err != nil {
		return nil, err
	}
	reply := &pb.ListHoldersReply{}
	for _, h := range s.unrevoked(r.GetName()) {
		reply.Holders = append(reply.Holders, &pb.KeyHolder{KeyId: h.KeyID, Tenants: h.Tenants})
	}
	return reply, nil
}

// keepRecords stores what the leader learns about certificates, until ctx ends.
func (s *Service) keepRecords(ctx context.Context) {
	visited := map[string]time.Time{}
	for s.Store.Runtime.Sleep(ctx, maintenanceInterval) == nil {
		s.clients.prune(s.Store.View())
		s.forgetMappedUsers()
		if s.Leading() == nil {
			s.noteMembers(ctx, visited)
			_ = s.saveHolders(ctx) // the next round retries
		}
	}
}

// forgetMappedUsers drops the users of agents whose certificates have expired.
func (s *Service) forgetMappedUsers() {
	s.holdersMu.Lock()
	defer s.holdersMu.Unlock()
	now := time.Now().Unix()
	maps.DeleteFunc(s.recent, func(_ string, h holder) bool { return h.mapped && h.Expires < now })
}
