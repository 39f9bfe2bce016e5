package issuer

import (
	"context"
	"maps"
	"slices"
	"time"

	"strake/internal/identity"
	"strake/internal/network"
	"strake/meta/internal/consensus"
	"strake/meta/state/table"
	"strake/proto/pb"
)

const (
	// holders has the certificates that the cell has issued or seen in use, by ROLE/NAME/KEY-ID.
	// Access never depends on it: it lacks those that were signed elsewhere and not yet used.
	holders table.Table[holder] = "key-holders"
	// serverKeys has the certificates that servers have used, by place and key ID.
	serverKeys table.Table[holder] = "server-keys"

	maxHolders = 1 << 16
	// maxSightings bounds the rows that one update adds, and those that it deletes.
	maxSightings = 256
	// tablesVersion is the first version of the state that has tables.
	tablesVersion = 9
)

type holder struct {
	Name    string   `cbor:"1,keyasint,omitempty"` // ROLE/NAME
	KeyID   string   `cbor:"2,keyasint,omitempty"`
	Tenants []string `cbor:"3,keyasint,omitempty"`
	Expires int64    `cbor:"4,keyasint,omitempty"` // Unix time
}

func holderOf(p identity.Peer) holder {
	return holder{p.String(), identity.KeyID(p.Leaf()), p.Tenants, p.Leaf().NotAfter.Unix()}
}

func (h holder) key() string { return h.Name + "/" + h.KeyID }

// row is the address of a holder in one of the two tables.
type row struct {
	table table.Table[holder]
	key   string
}

// noteCaller queues the caller's certificate for the table of holders.
func (s *Service) noteCaller(ctx context.Context) {
	if p := network.Caller(ctx).Peer; p.Leaf() != nil && identity.Sponsor(p.Leaf()) == nil {
		h := holderOf(p)
		s.note(row{holders, h.key()}, h)
	}
}

// note queues a row unless it is stored. It may drop it, because holders call again.
func (s *Service) note(at row, h holder) {
	if was, _ := at.table.Get(s.Store.View(), at.key); was.Expires >= h.Expires {
		return
	}
	s.seen.Lock()
	defer s.seen.Unlock()
	if s.sightings == nil {
		s.sightings = map[row]holder{}
	}
	if len(s.sightings) < maxSightings {
		s.sightings[at] = h
	}
}

// saveSightings stores the queued rows, unless that would raise the version of the state.
func (s *Service) saveSightings(ctx context.Context) error {
	s.seen.Lock()
	queued := maps.Clone(s.sightings)
	s.seen.Unlock()
	if len(queued) == 0 || s.Store.View().Version() < tablesVersion {
		return nil
	}
	err := s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		room := makeRoom(tx)
		for at, h := range queued {
			if room || at.table == serverKeys {
				at.table.Put(tx, at.key, h)
			}
		}
		return nil
	})
	s.seen.Lock()
	defer s.seen.Unlock()
	if err == nil {
		maps.DeleteFunc(s.sightings, func(at row, h holder) bool { return queued[at].Expires == h.Expires })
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
		if h.Expires < time.Now().Unix() && deleted < maxSightings {
			holders.Delete(tx, key)
			deleted++
		}
	}
	return false
}

// unrevoked returns the holders of a ROLE/NAME that are not revoked.
func (s *Service) unrevoked(name string) (list []holder) {
	for _, h := range holders.All(s.Store.View(), name+"/") {
		subjects := []string{h.Name, h.KeyID}
		if len(h.Tenants) == 1 {
			subjects = append(subjects, h.Name+"/"+h.Tenants[0])
		}
		if !slices.ContainsFunc(subjects, s.Policy.Credentials.IsRevoked) {
			list = append(list, h)
		}
	}
	return list
}

// ListHolders implements pb.TrustServer.
func (s *Service) ListHolders(ctx context.Context, r *pb.ListHoldersRequest) (*pb.ListHoldersReply, error) {
	if err := certified(ctx); err != nil {
		return nil, err
	}
	if err := s.saveSightings(ctx); err != nil {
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
	for s.Store.Runtime.Sleep(ctx, upkeepInterval) == nil {
		s.clients.prune(s.Store.View())
		if s.Leading() == nil {
			s.noteMembers(ctx, visited)
			_ = s.saveSightings(ctx) // the next round retries
		}
	}
}
