package namelease

import (
	"slices"
	"time"

	"strake/files"
)

// withholdFor is how long the objects that a change waits for are not leased to any node. It is longer than
// any lease.
const withholdFor = 2 * files.NameLease

// Change describes what a request would change.
type Change struct {
	// Listings has the directories whose names or times change.
	Listings []files.Inode
	// Inodes has the inodes that are moved or removed, or whose attributes or extents change, apart from a
	// directory's times.
	Inodes []files.Inode
	// By is the node that makes the change. It invalidates its own cache entries for the names in its
	// request and for the inodes in Guarded, which is called guarding them.
	By      files.Session
	Guarded []files.Inode
}

// objects returns the objects that a change invalidates, apart from the listings that have its inodes.
func (c Change) objects() (list []object) {
	for _, dir := range c.Listings {
		list = append(list, listingOf(dir))
	}
	for _, inode := range c.Inodes {
		list = append(list, attributesOf(inode))
	}
	return list
}

// conflicts returns the objects that no other node may hold during a change, and the objects that even the
// changing node may not hold.
func (t *Table) conflicts(c Change) (others, own []object) {
	for _, dir := range c.Listings {
		others = append(others, listingOf(dir))
	}
	for _, inode := range c.Inodes {
		first := len(others)
		others = append(others, attributesOf(inode))
		for _, dir := range t.listed.dirs[inode] {
			others = append(others, listingOf(dir))
		}
		if !slices.Contains(c.Guarded, inode) {
			own = append(own, others[first:]...)
		}
	}
	return others, own
}

// Prepare recalls the objects that conflict with a change, and returns how long the leases of their holders
// last. If that is not 0, the caller must wake the Watch of each session in recall, wait for that time or
// until Confirm or Dropped reports true, and call Prepare again.
func (t *Table) Prepare(c Change, now time.Time) (wait time.Duration, recall []files.Session) {
	others, own := t.conflicts(c)
	if !t.isAnyHeld(others, t.nodes[c.By]) && !t.isAnyHeld(own, nil) {
		return 0, nil
	}
	for _, inode := range c.Inodes {
		t.detach(inode, c, now)
	}
	others, own = t.conflicts(c)
	for n, h := range t.nodes {
		objects := others
		if n == c.By {
			objects = own
		}
		held := t.markConflicts(h, objects, now)
		if len(held) == 0 {
			continue
		}
		left, isNew := t.recall(h, held, now)
		wait = max(wait, left)
		if isNew {
			recall = append(recall, n)
		}
	}
	if wait > 0 {
		for _, o := range c.objects() {
			t.withheld[o] = now.Add(withholdFor)
		}
	}
	slices.Sort(recall)
	return wait, recall
}

// detach takes an inode out of its listings, and gives their holders a hold on the inode alone. A change of the
// inode then leaves them the rest of the listings. It does nothing where a recall of the listings is cheaper,
// as for a writer that works through a directory.
func (t *Table) detach(inode files.Inode, c Change, now time.Time) {
	dirs := t.listed.dirs[inode]
	isRecalledWhole := func(dir files.Inode) bool { return slices.Contains(c.Listings, dir) || t.detached[dir].isFrequent(now) }
	if len(dirs) == 0 || slices.ContainsFunc(dirs, isRecalledWhole) {
		return
	}
	var holders []*holder
	for _, h := range t.nodes {
		if slices.ContainsFunc(dirs, h.holdsListing) {
			holders = append(holders, h)
		}
	}
	isUnfit := func(h *holder) bool { return !h.confirms || !t.hasRoom(h) }
	if t.holds+len(holders) > maxHolds || slices.ContainsFunc(holders, isUnfit) {
		return
	}
	for _, h := range holders {
		t.hold(h, attributesOf(inode))
	}
	for _, dir := range dirs {
		t.detached[dir] = t.detached[dir].plusEvent(now)
	}
	t.listed.removeInode(inode)
}

// isAnyHeld reports whether any node other than except holds one of the objects. except may be nil.
func (t *Table) isAnyHeld(objects []object, except *holder) bool {
	return slices.ContainsFunc(objects, func(o object) bool {
		count := t.holders[o]
		if except != nil {
			if _, held := except.holds[o]; held {
				count--
			}
		}
		return count > 0
	})
}

// markConflicts returns those of the objects that a node may use. Each listing among them is marked as contended.
func (t *Table) markConflicts(h *holder, objects []object, now time.Time) (found []object) {
	for _, o := range objects {
		if _, held := h.holds[o]; !held {
			continue
		}
		found = append(found, o)
		if o.listing {
			t.contended[o.inode] = t.contended[o.inode].extended(now)
		}
	}
	return found
}

// Record must be called for a change after Prepare has returned 0. before and after are the clocks before
// and after the request. They are equal if the request was a retry, in which case its node may have stopped
// guarding the change.
func (t *Table) Record(c Change, before, after files.Clock, now time.Time) {
	for _, o := range c.objects() {
		delete(t.withheld, o)
		if after == before {
			continue
		}
		t.changed[o] = t.changed[o].followedBy(c.By, after, now)
		if !o.listing { // No node has the inode any more, so its next change need not wait.
			t.listed.removeInode(o.inode)
		}
	}
}
