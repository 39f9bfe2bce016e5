package namelease

import (
	"maps"
	"time"

	"strake/files"
	"strake/files/coherence"
)

const (
	// maxHolds bounds the holds of all nodes. A hold is one directory or listing that one node may cache.
	// Listings get only half, because directories save more calls.
	maxHolds = 1 << 20
	// maxNodeHolds bounds the holds of one node, so that it cannot use up the whole table.
	maxNodeHolds = 1 << 15
	// maxListed bounds the inodes in the listings that any node holds.
	maxListed = 1 << 19
	// maxListedEach bounds the inodes of one listing, apart from the last page. It is more than one node can cache.
	maxListedEach = 1 << 17
	// idleAfter is how long a node's state is kept after its lease has expired. It is shorter while the table is filling up.
	idleAfter = time.Minute
)

// Table has the leases of one name server. It is not safe for concurrent use.
type Table struct {
	without  coherence.Rule
	nodes    map[files.Session]*holder
	lastTerm uint64

	// holders counts the nodes that hold each object, and holds is the sum of those counts.
	holders map[object]int
	holds   int
	listed  listedInodes

	// changed has the latest change of each recently changed object. No other object has changed after the clock in forgotten.
	changed   map[object]lastChange
	forgotten files.Clock
	// withheld has the objects that must not be leased because a change is pending, and when that restriction expires.
	withheld  map[object]time.Time
	contended map[files.Inode]backoff // by directory
	detached  map[files.Inode]load    // by directory: the inodes that were taken out of its listing
}

// object is a directory's listing, or else the name and the attributes of an inode.
type object struct {
	inode   files.Inode
	listing bool
}

func listingOf(dir files.Inode) object      { return object{dir, true} }
func attributesOf(inode files.Inode) object { return object{inode, false} }

// holder is the state of one node. A term is one generation of the node's cache, which is leased as a
// whole.
type holder struct {
	term  uint64    // 0 from the end of one term until the next lease
	until time.Time // when its lease ends
	// holds has the objects of its term, each with the number of the revocation that takes it away, or 0.
	holds map[object]uint64

	// confirms says that the node applies and confirms revocations, which a node of release 0.6.0 does not.
	confirms bool
	// confirmed counts the term's revocations that the node has confirmed, and revoked has all later ones, in order.
	confirmed uint64
	revoked   []object
	ending    bool // the whole term is recalled

	recalledAt time.Time // zero unless a change waits for the node
	delays     load      // how long changes have waited for its confirmations
	// It gets no lease before pausedUntil, and no listing before listsFrom.
	pausedUntil, listsFrom time.Time
}

func (h *holder) holdsListing(dir files.Inode) bool {
	_, held := h.holds[listingOf(dir)]
	return held
}

// New returns a Table without leases. without is a rule that a simulation disables.
func New(without coherence.Rule) *Table {
	return &Table{
		without:   without,
		nodes:     map[files.Session]*holder{},
		holders:   map[object]int{},
		listed:    newListedInodes(),
		changed:   map[object]lastChange{},
		withheld:  map[object]time.Time{},
		contended: map[files.Inode]backoff{},
		detached:  map[files.Inode]load{},
	}
}

func (t *Table) hold(h *holder, o object) {
	if _, held := h.holds[o]; !held {
		t.holders[o]++
		t.holds++
		h.holds[o] = 0
	}
}

// hasRoom reports whether a node may get another hold.
func (t *Table) hasRoom(h *holder) bool { return t.holds < maxHolds && len(h.holds) < maxNodeHolds }

func (t *Table) release(h *holder, o object) {
	delete(h.holds, o)
	t.holds--
	t.holders[o]--
	if t.holders[o] > 0 {
		return
	}
	delete(t.holders, o)
	if o.listing {
		t.listed.removeListing(o.inode)
	}
}

// endTerm releases every object that a node holds. The node must have dropped its copies, or its lease must have expired.
func (t *Table) endTerm(h *holder, now time.Time) {
	for o := range h.holds {
		t.release(h, o)
	}
	if !h.recalledAt.IsZero() {
		h.backOff(now)
	}
	h.term, h.until, h.recalledAt = 0, now, time.Time{}
	h.confirmed, h.revoked, h.ending = 0, nil, false
	h.holds = map[object]uint64{} // An emptied map would keep its memory.
}

// Recalled returns the term that a node should drop, or 0.
func (t *Table) Recalled(session files.Session) (term uint64) {
	if h := t.nodes[session]; h != nil && h.ending {
		return h.term
	}
	return 0
}

// Dropped records that a node has stopped using the given term and all earlier ones. It reports whether a change was
// waiting for that.
func (t *Table) Dropped(session files.Session, term uint64, now time.Time) (awaited bool) {
	h := t.nodes[session]
	if h == nil || h.term == 0 || term < h.term {
		return false
	}
	awaited = !h.recalledAt.IsZero()
	t.endTerm(h, now)
	return awaited
}

// Forget releases all leases of a session that was closed, or whose process has exited.
func (t *Table) Forget(session files.Session, now time.Time) {
	if h := t.nodes[session]; h != nil {
		t.endTerm(h, now)
		delete(t.nodes, session)
	}
}

// Prune removes idle nodes, old records of changes, and expired backoffs. It must be called regularly.
func (t *Table) Prune(durable files.Clock, now time.Time) {
	idle := idleAfter
	if t.holds > maxHolds/4 || t.listed.count > maxListed/2 {
		idle = time.Second
	}
	for n, h := range t.nodes {
		if now.Sub(h.until) > idle && now.After(h.pausedUntil) {
			t.endTerm(h, now)
			delete(t.nodes, n)
		}
	}
	for o, last := range t.changed {
		if last.clock <= durable && now.Sub(last.at) >= quietFor {
			t.forgotten = max(t.forgotten, last.clock)
			delete(t.changed, o)
		}
	}
	maps.DeleteFunc(t.withheld, func(_ object, until time.Time) bool { return !now.Before(until) })
	maps.DeleteFunc(t.contended, func(_ files.Inode, b backoff) bool { return now.Sub(b.until) > longestBackoff })
	maps.DeleteFunc(t.detached, func(_ files.Inode, l load) bool { return !l.exceeds(0, now) })
}
