package namelease

import (
	"time"

	"strake/files"
	"strake/files/coherence"
)

// Lease lets a node use its term, which is the current generation of its cache. Its methods add objects to
// the term, and must be called before the Table is used otherwise.
type Lease struct {
	Term   uint64
	Length time.Duration

	table  *Table
	node   files.Session
	holder *holder
	clock  files.Clock
	now    time.Time
}

// Reply describes a reply that is about to be sent.
type Reply struct {
	To files.Session
	// Clock is the clock of the state that the reply shows.
	Clock files.Clock
	// ServesUntil is when the name server's own lease ends. That lease was valid at some time during the call.
	ServesUntil time.Time
	// ReadOnly says that the node is not entitled to delay writers, so its lease is short.
	ReadOnly bool
	// Confirms says that the request shows a node which applies revocations.
	Confirms bool
}

// Renew returns the lease for a reply, or reports false if the reply grants no lease. A reply with a lease
// must also carry the node's Revocations.
func (t *Table) Renew(r Reply, now time.Time) (_ Lease, ok bool) {
	h := t.nodes[r.To]
	if h == nil {
		h = &holder{until: now, holds: map[object]uint64{}}
		t.nodes[r.To] = h
	}
	// A process of release 0.6.0 can take over the session of a later one, and would ignore its revocations.
	h.confirms = r.Confirms
	h.ending = h.ending || !h.confirms && len(h.revoked) > 0
	if !now.Before(h.until) {
		t.expire(h, now)
	}
	if h.ending || !h.recalledAt.IsZero() || now.Before(h.pausedUntil) {
		return Lease{}, false
	}
	if h.term == 0 {
		t.lastTerm++
		h.term = t.lastTerm
	}
	length := t.length(r, now)
	if until := now.Add(length); until.After(h.until) {
		h.until = until
	}
	return Lease{Term: h.term, Length: length, table: t, node: r.To, holder: h, clock: r.Clock, now: now}, true
}

// length returns a lease's length, which satisfies invariant L4 in doc.go. A node counts from the start of
// its call, so the shortest lease always ends in time.
func (t *Table) length(r Reply, now time.Time) time.Duration {
	switch {
	case r.ReadOnly:
		return files.DirectoryLease
	case t.without == coherence.BoundedLease:
		return files.NameLease
	}
	return min(max(r.ServesUntil.Sub(now), files.DirectoryLease), files.NameLease)
}

// isCurrent reports whether the reply shows an object's current state, and no change waits for it (L3).
func (l Lease) isCurrent(o object) bool {
	t := l.table
	outdated := l.clock < max(t.changed[o].clock, t.forgotten) && t.without != coherence.CurrentGrant
	return !outdated && !l.now.Before(t.withheld[o])
}

// AddDirectory reports whether the node may keep a directory in the reply.
func (l Lease) AddDirectory(dir files.Inode) bool {
	t, o := l.table, attributesOf(dir)
	_, held := l.holder.holds[o]
	if !held && !t.hasRoom(l.holder) || !l.isCurrent(o) {
		return false
	}
	t.hold(l.holder, o)
	return true
}

// MayList reports whether it is worth adding a listing to the reply to a session.
func (t *Table) MayList(session files.Session, dir files.Inode, now time.Time) bool {
	if h := t.nodes[session]; h != nil {
		backsOff := !h.recalledAt.IsZero() || now.Before(h.pausedUntil) || now.Before(h.listsFrom)
		if backsOff || len(h.holds) >= maxNodeHolds/2 {
			return false
		}
	}
	return t.holds < maxHolds/2 && !t.listed.isFull(dir) && t.isCalm(dir, session, now)
}

// isCalm reports whether other sessions are unlikely to change a directory's names soon.
func (t *Table) isCalm(dir files.Inode, session files.Session, now time.Time) bool {
	return !now.Before(t.contended[dir].until) && t.isQuiet(listingOf(dir), session, now)
}

func (t *Table) isQuiet(o object, session files.Session, now time.Time) bool {
	last, changed := t.changed[o]
	return !changed || last.isQuiet(session, now)
}

// AddListing reports whether the node may keep a listing in the reply. It then holds the directory too.
func (l Lease) AddListing(dir files.Inode) bool {
	if !l.table.MayList(l.node, dir, l.now) || !l.isCurrent(listingOf(dir)) || !l.AddDirectory(dir) {
		return false
	}
	l.table.hold(l.holder, listingOf(dir))
	return true
}

// AddTimes reports whether the node may keep the times of a directory that it was just allowed to keep. Those change
// with the names, so the node then holds the directory's listing, although it may have none of its entries. A directory
// that the node has only seen in a listing gets a smaller share of the node's holds.
//
// Without the times, each path through the directory takes a call. So they are leased even between occasional
// changes, if the node can give them up without losing the rest of its cache.
func (l Lease) AddTimes(dir files.Inode, onlyListed bool) bool {
	t, o, most := l.table, listingOf(dir), maxNodeHolds
	if onlyListed {
		most /= 4
	}
	_, held := l.holder.holds[o]
	hasRoom := t.holds < maxHolds/2 && len(l.holder.holds) < most
	isWorthARecall := l.holder.confirms && !onlyListed && !t.changed[o].changes.isFrequent(l.now)
	mayAdd := hasRoom && !t.listed.isFull(dir) && (isWorthARecall || t.isCalm(dir, l.node, l.now))
	if !held && !mayAdd || !l.isCurrent(o) {
		return false
	}
	t.hold(l.holder, o)
	return true
}

// AddListed reports whether the node may keep an inode of a listing that was just added.
func (l Lease) AddListed(dir, inode files.Inode) bool {
	t, o := l.table, attributesOf(inode)
	return l.isCurrent(o) && t.isQuiet(o, l.node, l.now) && t.listed.add(dir, inode)
}
