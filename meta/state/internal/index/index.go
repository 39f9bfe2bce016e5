package index

import (
	"encoding/binary"
	"iter"

	"github.com/tidwall/btree"
)

// Set is an ordered set of (owner, member) pairs: the segments of a volume,
// of a device, the volumes of a session. It copies in O(1).
//
// An owner's members are kept in runs, as the gaps between them, so that a pair costs two to
// four bytes instead of a tree entry. That holds for a device with a shard of every segment,
// and for one with a shard of one segment in thousands.
type Set struct{ runs *btree.BTreeG[run] }

// run holds an owner's members from first to last. The runs of an owner do not overlap.
type run struct {
	owner, first, last uint64
	gaps               string // from each member to the next, as unsigned varints; replaced, never changed
}

const (
	// fullRun is the length of gaps, in bytes, at which a run is split instead of extended.
	fullRun = 120
	// degree keeps the tree's nodes small, because the first change after a Copy copies a path.
	degree = 12
)

// New returns an empty Set.
func New() Set {
	less := func(a, b run) bool { return a.owner < b.owner || a.owner == b.owner && a.first < b.first }
	return Set{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true, Degree: degree})}
}

// Copy returns a Set that does not change with x.
func (x Set) Copy() Set { return Set{x.runs.IsoCopy()} }

// Add adds a pair, unless it is there.
func (x Set) Add(owner, member uint64) {
	r, ok := x.floor(owner, member)
	x.addAt(r, ok, owner, member)
}

// addAt is Add, given the results of floor.
func (x Set) addAt(r run, ok bool, owner, member uint64) {
	switch {
	case ok && member <= r.last:
		x.insert(r, member)
	case ok && len(r.gaps) < fullRun:
		r.gaps, r.last = splice(r.gaps, "", member-r.last), member
		x.runs.Set(r)
	default:
		x.prepend(owner, member)
	}
}

// floor returns the owner's last run that begins at or before member.
func (x Set) floor(owner, member uint64) (found run, ok bool) {
	x.runs.Descend(run{owner: owner, first: member}, func(r run) bool {
		found, ok = r, r.owner == owner
		return false
	})
	return found, ok
}

// prepend begins a run with member. The run takes over the next one, if that has room.
func (x Set) prepend(owner, member uint64) {
	r := run{owner: owner, first: member, last: member}
	var next run
	var joins bool
	x.runs.Ascend(r, func(n run) bool {
		next, joins = n, n.owner == owner && len(n.gaps) < fullRun
		return false
	})
	if joins {
		x.runs.Delete(next)
		r.gaps, r.last = splice("", next.gaps, next.first-member), next.last
	}
	x.runs.Set(r)
}

// insert adds a member within the bounds of a run.
func (x Set) insert(r run, member uint64) {
	before, after, from, to := r.seek(member)
	if after == member {
		return
	}
	r.gaps = splice(r.gaps[:from], r.gaps[to:], member-before, after-member)
	if len(r.gaps) > fullRun {
		var upper run
		r, upper = r.split()
		x.runs.Set(upper)
	}
	x.runs.Set(r)
}

// Remove removes a pair, if it is there.
func (x Set) Remove(owner, member uint64) {
	r, ok := x.floor(owner, member)
	if !ok || member > r.last {
		return
	}
	switch before, after, from, to := r.seek(member); {
	case after != member:
		return
	case member == r.first:
		x.runs.Delete(r)
		if r.gaps == "" {
			return
		}
		gap, end := gapAt(r.gaps, 0)
		r.first, r.gaps = r.first+gap, r.gaps[end:]
	case member == r.last:
		r.last, r.gaps = before, r.gaps[:from]
	default:
		gap, end := gapAt(r.gaps, to)
		r.gaps = splice(r.gaps[:from], r.gaps[end:], member-before+gap)
	}
	x.runs.Set(r)
}

// Ascend calls fn with the owner's members above after, in order, until fn
// returns false.
func (x Set) Ascend(owner, after uint64, fn func(member uint64) bool) {
	start, ok := x.floor(owner, after)
	if !ok {
		start = run{owner: owner}
	}
	x.runs.Ascend(start, func(r run) bool {
		return r.owner == owner && r.each(func(member uint64) bool { return member <= after || fn(member) })
	})
}

// First returns the owner's lowest member, or the maximum uint64 if it has none.
func (x Set) First(owner uint64) uint64 {
	lowest := ^uint64(0)
	x.Ascend(owner, 0, func(member uint64) bool { lowest = member; return false })
	return lowest
}

// Count returns the number of the owner's members.
func (x Set) Count(owner uint64) (n int) {
	x.runs.Ascend(run{owner: owner}, func(r run) bool {
		return r.owner == owner && r.each(func(uint64) bool { n++; return true })
	})
	return n
}

// Owns reports whether the owner has any member.
func (x Set) Owns(owner uint64) bool {
	r, ok := x.floor(owner, ^uint64(0))
	return ok && r.last > 0
}

// Equal reports whether two sets have the same pairs. Their runs may differ.
func (x Set) Equal(o Set) bool {
	if x.runs.Len() == 0 || o.runs.Len() == 0 {
		return x.runs.Len() == o.runs.Len()
	}
	theirs := o.runs.Iter()
	defer theirs.Release()
	more := theirs.First()
	r := theirs.Item()
	for owner, member := range x.pairs() {
		if !more || r.owner != owner || r.first != member {
			return false
		}
		if r.gaps != "" {
			gap, end := gapAt(r.gaps, 0)
			r.first, r.gaps = r.first+gap, r.gaps[end:]
		} else {
			more = theirs.Next()
			if more {
				r = theirs.Item()
			}
		}
	}
	return !more
}

func (x Set) pairs() iter.Seq2[uint64, uint64] {
	return func(yield func(owner, member uint64) bool) {
		x.runs.Scan(func(r run) bool {
			return r.each(func(member uint64) bool { return yield(r.owner, member) })
		})
	}
}

// each calls fn with the members in order. It returns false if fn stopped the iteration.
func (r run) each(fn func(uint64) bool) bool {
	for member, at := r.first, 0; fn(member); {
		if at == len(r.gaps) {
			return true
		}
		var gap uint64
		gap, at = gapAt(r.gaps, at)
		member += gap
	}
	return false
}

// seek finds the lowest member at or above member, which must be within the run's bounds. It also returns the
// preceding member, and the byte range of the gap between the two.
func (r run) seek(member uint64) (before, after uint64, from, to int) {
	for after = r.first; after < member; {
		gap, end := gapAt(r.gaps, to)
		before, after, from, to = after, after+gap, to, end
	}
	return before, after, from, to
}

// split cuts a long run in two.
func (r run) split() (lower, upper run) {
	member, at := r.first, 0
	for {
		gap, end := gapAt(r.gaps, at)
		if at >= len(r.gaps)/2 {
			return run{r.owner, r.first, member, r.gaps[:at]}, run{r.owner, member + gap, r.last, r.gaps[end:]}
		}
		member, at = member+gap, end
	}
}

// gapAt decodes the gap that begins at an offset, and returns where it ends.
func gapAt(gaps string, at int) (gap uint64, end int) {
	for shift := 0; ; shift += 7 {
		c := gaps[at]
		gap, at = gap|uint64(c&0x7f)<<shift, at+1
		if c < 0x80 {
			return gap, at
		}
	}
}

// splice returns head, up to two gaps, and tail.
func splice(head, tail string, gaps ...uint64) string {
	b := make([]byte, 0, 2*binary.MaxVarintLen64)
	for _, gap := range gaps {
		b = binary.AppendUvarint(b, gap)
	}
	return head + string(b) + tail
}
