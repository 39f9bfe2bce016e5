package pb

import (
	"crypto/sha256"
	"time"

	"strake/proto/peertree"
)

const (
	// MaxTagLeaves is the most leaves that a TagLeaves has. They cover 16 TiB of data.
	MaxTagLeaves = 1 << 16
	// MaxLeavesWait is the longest that the leader holds a call of GetTagLeaves.
	MaxLeavesWait = 30 * time.Second
)

// Valid reports whether the leaves ascend, are within the limit, and have a hash each.
func (l *TagLeaves) Valid() bool {
	numbers := l.GetNumbers()
	for i := 1; i < len(numbers); i++ {
		if numbers[i] <= numbers[i-1] {
			return false
		}
	}
	return len(numbers) <= MaxTagLeaves && len(l.GetHashes()) == len(numbers)*sha256.Size
}

// NewAnnounceReply returns a reply that carries a list.
func NewAnnounceReply(list peertree.List) *AnnounceReply {
	reply := &AnnounceReply{Self: newPeerMember(list.Self)}
	for _, m := range list.Upstream {
		reply.Upstream = append(reply.Upstream, newPeerMember(m))
	}
	return reply
}

// List returns the list that the reply carries.
func (r *AnnounceReply) List() peertree.List {
	list := peertree.List{Self: r.GetSelf().member()}
	for _, m := range r.GetUpstream() {
		list.Upstream = append(list.Upstream, m.member())
	}
	return list
}

func newPeerMember(m peertree.Member) *PeerMember {
	return &PeerMember{Address: m.Address, Ticket: uint64(m.Ticket), Rank: uint32(m.Rank), Complete: m.Complete}
}

func (m *PeerMember) member() peertree.Member {
	return peertree.Member{Address: m.GetAddress(), Ticket: peertree.Ticket(m.GetTicket()), Rank: int(m.GetRank()), Complete: m.GetComplete()}
}
