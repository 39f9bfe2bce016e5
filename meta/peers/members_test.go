package peers

import (
	"fmt"
	"testing"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/peertree"
)

// table is a Members with a clock, whose agent n has the session n.
type table struct {
	*testing.T
	Members
	now   time.Time
	ended map[layout.SessionID]bool
}

func newTable(t *testing.T) *table {
	m := &table{T: t, now: time.Unix(1e9, 0), ended: map[layout.SessionID]bool{}}
	m.Alive = func(id layout.SessionID) bool { return !m.ended[id] }
	m.Begin(1, m.now)
	return m
}

func agent(n int) *Announcement {
	return &Announcement{Group: Group{Tag: 1}, Session: layout.SessionID(n), Address: fmt.Sprint("node", n, ":1")}
}

// announce keeps the ticket, as an agent does.
func (t *table) announce(a *Announcement) Standing {
	t.Helper()
	s, err := t.Announce(*a, t.now)
	if err != nil {
		t.Fatal(err)
	}
	a.Ticket = s.List.Self.Ticket
	return s
}

func (t *table) hasRank(a *Announcement, want int) {
	t.Helper()
	if got := t.announce(a).List.Self.Rank; got != want {
		t.Errorf("%s has rank %d, want %d", a.Address, got, want)
	}
}

func TestListsAreShortAndArrivalsChangeNone(t *testing.T) {
	m, first := newTable(t), map[*Announcement]string{}
	for n := range 1000 {
		a := agent(n)
		list := m.announce(a).List
		if list.Self.Rank != n || len(list.Upstream) > peertree.MaxUpstream {
			t.Fatalf("agent %d got %+v", n, list)
		}
		first[a] = fmt.Sprint(list)
	}
	for a, want := range first {
		if got := fmt.Sprint(m.announce(a).List); got != want {
			t.Fatalf("got %s, and earlier %s", got, want)
		}
	}
}

func TestCompleteAgentsComeFirst(t *testing.T) {
	m, early, late := newTable(t), agent(1), agent(2)
	m.hasRank(early, 0)
	m.hasRank(late, 1)
	late.Complete = true
	m.hasRank(late, 0)
	m.hasRank(early, 1)
}

func TestMembershipsEnd(t *testing.T) {
	for name, end := range map[string]func(*table, *Announcement){
		"by leaving":        func(m *table, a *Announcement) { m.Leave(*a) },
		"with the session":  func(m *table, a *Announcement) { m.ended[a.Session], m.now = true, m.now.Add(pruneEvery) },
		"without a renewal": func(m *table, _ *Announcement) { m.now = m.now.Add(missedRenewals*RenewEvery + 1) },
	} {
		t.Run(name, func(t *testing.T) {
			m, a, b := newTable(t), agent(1), agent(2)
			m.announce(a)
			m.hasRank(b, 1)
			end(m, a)
			m.hasRank(b, 0)
			m.Leave(*b)
			m.prune(m.now)
			if len(m.groups)+len(m.tags) > 0 {
				t.Errorf("left over: %v, %v", m.groups, m.tags)
			}
		})
	}
}

func TestARestartedAgentReplacesItsFormerSelf(t *testing.T) {
	m, before, other, after := newTable(t), agent(1), agent(2), agent(1)
	m.announce(before)
	m.announce(other)
	m.hasRank(after, 1)
	m.Leave(*before)
	m.hasRank(agent(3), 2)
}

func TestTheOrderSurvivesAChangeOfLeader(t *testing.T) {
	m, a, b, joiner := newTable(t), agent(1), agent(2), agent(3)
	m.announce(a)
	m.announce(b)
	m.Begin(2, m.now)
	if m.announce(joiner).KeepList || !m.announce(b).KeepList {
		t.Error("only the agent that has an earlier list should keep it")
	}
	m.announce(a)
	m.now = m.now.Add(settleTime)
	m.hasRank(joiner, 2)
	if s := m.announce(b); s.KeepList || s.List.Self.Rank != 1 {
		t.Errorf("got %+v", s)
	}
}

func TestAnAgentWithManyTagsRenewsEachLessOften(t *testing.T) {
	m := newTable(t)
	a := agent(1)
	a.Complete = true
	for tag := range maxTags {
		a.Group.Tag, a.Ticket = layout.SnapshotID(tag), 0
		if got, want := m.announce(a).Renew, min(time.Duration(tag+1)*RenewEvery, maxRenewEvery); got != want {
			t.Fatalf("with %d tags: got %v, want %v", tag+1, got, want)
		}
	}
	m.announce(a) // A renewal is within the limit.
	a.Group.Tag++
	if _, err := m.Announce(*a, m.now); errs.KindOf(err) != errs.Overloaded {
		t.Errorf("one more tag: %v", err)
	}
}
