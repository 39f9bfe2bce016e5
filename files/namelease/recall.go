package namelease

import (
	"slices"
	"time"

	"strake/files"
	"strake/files/coherence"
)

// maxRevoked bounds the unconfirmed revocations of a node. One more ends its term.
const maxRevoked = 256

// recall asks a node to give up some objects that it holds. It returns how long the node may still use them, and
// whether the node's Watch has something new to deliver before then.
func (t *Table) recall(h *holder, objects []object, now time.Time) (left time.Duration, isNew bool) {
	left = max(h.until.Sub(now), 0)
	if t.without == coherence.RecalledLease {
		left = 0
	}
	for _, o := range objects {
		if h.ending || h.holds[o] != 0 {
			continue
		}
		isNew = true
		if !h.confirms || len(h.revoked) == maxRevoked || left > 0 && h.isSlow(now) {
			h.ending = true
			break
		}
		h.revoked = append(h.revoked, o)
		h.holds[o] = h.revocations()
	}
	if left == 0 {
		t.expire(h, now)
		return 0, false
	}
	if h.recalledAt.IsZero() {
		h.recalledAt, isNew = now, true
	}
	return left, isNew
}

// revocations counts all revocations of a node's term.
func (h *holder) revocations() uint64 { return h.confirmed + uint64(len(h.revoked)) }

// expire releases what was recalled from a node whose lease has expired. The revocations stay unconfirmed, so
// the node gets them with its next lease.
func (t *Table) expire(h *holder, now time.Time) {
	if h.ending {
		t.endTerm(h, now)
		return
	}
	t.releaseRevoked(h, h.revoked, h.revocations())
	if !h.recalledAt.IsZero() {
		h.chargeDelay(now)
		h.recalledAt = time.Time{}
	}
}

// releaseRevoked releases those of the objects that one of the first count revocations takes away. It skips an
// object that was released when the lease expired, and that the node has been granted again.
func (t *Table) releaseRevoked(h *holder, objects []object, count uint64) {
	for _, o := range objects {
		if number := h.holds[o]; number != 0 && number <= count {
			t.release(h, o)
		}
	}
}

// Revocations has the unconfirmed revocations of a term.
type Revocations struct {
	Term uint64
	// Count is the number of the term's revocations, including the confirmed ones.
	Count            uint64
	Listings, Inodes []files.Inode
}

// Pending reports whether there is anything to confirm.
func (r Revocations) Pending() bool { return len(r.Listings)+len(r.Inodes) > 0 }

// Revocations returns what a node must drop from its current term.
func (t *Table) Revocations(session files.Session) Revocations {
	h := t.nodes[session]
	if h == nil {
		return Revocations{}
	}
	r := Revocations{Term: h.term, Count: h.revocations()}
	for _, o := range h.revoked {
		if o.listing {
			r.Listings = append(r.Listings, o.inode)
		} else {
			r.Inodes = append(r.Inodes, o.inode)
		}
	}
	return r
}

// Confirm records that a node has applied the first count revocations of a term. It reports whether a change may have
// been waiting for that.
func (t *Table) Confirm(session files.Session, term, count uint64, now time.Time) (awaited bool) {
	h := t.nodes[session]
	if h == nil {
		return false
	}
	h.confirms = true
	if term != h.term || count <= h.confirmed || count > h.revocations() {
		return false
	}
	applied := int(count - h.confirmed)
	t.releaseRevoked(h, h.revoked[:applied], count)
	h.confirmed, h.revoked = count, slices.Delete(h.revoked, 0, applied)
	awaited = !h.recalledAt.IsZero()
	if awaited && !h.ending && len(h.revoked) == 0 {
		h.chargeDelay(now)
		h.recalledAt = time.Time{}
	}
	return awaited
}

// MakeRoom recalls a listing that is full, and returns the sessions whose Watch the caller must wake. The table
// does not learn which pages a node has dropped, so it forgets a listing's inodes only when no node holds the listing.
// Nodes that take turns in reading a huge directory would otherwise fill the table.
func (t *Table) MakeRoom(dir files.Inode, now time.Time) (recall []files.Session) {
	if !t.listed.isFull(dir) {
		return nil
	}
	for n, h := range t.nodes {
		if !h.holdsListing(dir) {
			continue
		}
		if _, isNew := t.recall(h, []object{listingOf(dir)}, now); isNew {
			recall = append(recall, n)
		}
	}
	slices.Sort(recall)
	return recall
}
