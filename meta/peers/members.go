package peers

import (
	"cmp"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/peertree"
)

const (
	// RenewEvery is how often an agent announces a tag that it fetches. It renews its session twenty times as often.
	RenewEvery = 40 * time.Second
	// maxRenewEvery keeps the renewals of an agent with many tags within the lifetime of its proofs.
	maxRenewEvery = 20 * time.Minute
	// missedRenewals is how many renewal intervals a membership lasts.
	missedRenewals = 3
	// settleTime is how long a new leader needs to hear of all agents that fetch.
	settleTime = RenewEvery + 10*time.Second
	// pruneEvery is the least time between two searches for lapsed members.
	pruneEvery = 2 * time.Second
	// maxTags limits the memberships of one session.
	maxTags = 1024
	// termShift puts the leader's term above the counter in a ticket.
	termShift = 40
)

// Group identifies the agents that supply each other.
type Group struct {
	Tag    layout.SnapshotID
	Tenant string
}

// Announcement is an agent's claim to be a member of a group.
type Announcement struct {
	Group    Group
	Session  layout.SessionID
	Address  string
	Ticket   peertree.Ticket // 0 for a new member
	Complete bool
}

// Standing is the answer to an Announcement.
type Standing struct {
	List peertree.List
	// KeepList says that the list which the agent got from an earlier leader is better than List.
	KeepList bool
	Renew    time.Duration
}

// Members is the table of memberships. It is safe for concurrent use.
type Members struct {
	// Alive reports whether a session exists.
	Alive func(layout.SessionID) bool

	mu     sync.Mutex // guards all below
	groups map[Group]*group
	tags   map[layout.SessionID]int // counts the memberships
	first  peertree.Ticket          // lower tickets are from earlier leaders
	last   peertree.Ticket          // the newest one
	began  time.Time
	pruned time.Time
}

type group struct {
	ranked    []*member // sorted by compare
	byAddress map[string]*member
}

type member struct {
	Announcement
	expires time.Time
}

// compare orders members by rank.
func compare(a, b *member) int {
	switch {
	case a.Complete == b.Complete:
		return cmp.Or(cmp.Compare(a.Ticket, b.Ticket), cmp.Compare(a.Address, b.Address))
	case a.Complete:
		return -1
	}
	return 1
}

// Begin empties the table for a leader's term.
func (t *Members) Begin(term uint64, now time.Time) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.groups, t.tags = map[Group]*group{}, map[layout.SessionID]int{}
	t.first = peertree.Ticket(term << termShift)
	t.last, t.began = t.first, now
}

// Announce adds or renews a member. It replaces any other that has the same address. Error: Overloaded.
func (t *Members) Announce(a Announcement, now time.Time) (Standing, error) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if now.Sub(t.pruned) >= pruneEvery {
		t.prune(now)
	}
	t.remove(a.Group, a.Address)
	if t.tags[a.Session] >= maxTags {
		return Standing{}, errs.New(errs.Overloaded, "", "the agent serves %d tags to its peers, the maximum", maxTags).WithHint("evict some from its cache")
	}
	if a.Ticket == 0 || a.Ticket > t.last {
		t.last++
		a.Ticket = t.last
	}
	t.tags[a.Session]++
	renew := RenewEvery
	if a.Complete {
		renew = min(RenewEvery*time.Duration(t.tags[a.Session]), maxRenewEvery)
	}
	g := t.groups[a.Group]
	if g == nil {
		g = &group{byAddress: map[string]*member{}}
		t.groups[a.Group] = g
	}
	rank := g.insert(&member{a, now.Add(missedRenewals * renew)})
	return Standing{List: g.list(rank), KeepList: a.Ticket < t.first && now.Sub(t.began) < settleTime, Renew: renew}, nil
}

// Leave ends a membership, unless another has replaced it.
func (t *Members) Leave(a Announcement) {
	t.mu.Lock()
	defer t.mu.Unlock()
	if m := t.groups[a.Group].find(a.Address); m != nil && m.Ticket == a.Ticket {
		t.remove(a.Group, a.Address)
	}
}

// prune removes the members that have lapsed or lost their session.
func (t *Members) prune(now time.Time) {
	t.pruned = now
	maps.DeleteFunc(t.groups, func(_ Group, g *group) bool {
		g.ranked = slices.DeleteFunc(g.ranked, func(m *member) bool {
			gone := now.After(m.expires) || !t.Alive(m.Session)
			if gone {
				t.forget(g, m)
			}
			return gone
		})
		return len(g.ranked) == 0
	})
}

func (t *Members) remove(from Group, address string) {
	g := t.groups[from]
	if m := g.find(address); m != nil {
		rank, _ := slices.BinarySearchFunc(g.ranked, m, compare)
		g.ranked = slices.Delete(g.ranked, rank, rank+1)
		t.forget(g, m)
	}
}

// forget removes a member from everything but the ranking.
func (t *Members) forget(g *group, m *member) {
	delete(g.byAddress, m.Address)
	t.tags[m.Session]--
	if t.tags[m.Session] == 0 {
		delete(t.tags, m.Session)
	}
}

// find accepts a nil group.
func (g *group) find(address string) *member {
	if g == nil {
		return nil
	}
	return g.byAddress[address]
}

func (g *group) insert(m *member) (rank int) {
	rank, _ = slices.BinarySearchFunc(g.ranked, m, compare)
	g.ranked = slices.Insert(g.ranked, rank, m)
	g.byAddress[m.Address] = m
	return rank
}

func (g *group) list(rank int) peertree.List {
	at := func(rank int) peertree.Member {
		m := g.ranked[rank]
		return peertree.Member{Address: m.Address, Ticket: m.Ticket, Rank: rank, Complete: m.Complete}
	}
	list := peertree.List{Self: at(rank)}
	for _, upstream := range peertree.Upstream(rank) {
		list.Upstream = append(list.Upstream, at(upstream))
	}
	return list
}
