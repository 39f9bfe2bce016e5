package index

import (
	"cmp"
	"encoding/binary"
	"math/bits"
	"sort"

	"github.com/tidwall/btree"
)

// Set is an ordered set of (owner, member) pairs: the segments of a volume,
// of a device, the volumes of a session. It copies in O(1).
//
// Members are kept in runs of spanSize consecutive numbers, so that a pair
// costs one to four bytes instead of a tree entry. A run with few members is a
// sorted list of 16-bit offsets, one with many is a bitmap:
//
//	fewer than 256 members   2 bytes each, little-endian, ascending
//	256 and more             512 bytes, bit i of byte i/8 for offset i
//
// A run is a string: replaced, never changed, and without pointers inside.
type Set struct{ runs *btree.BTreeG[run] }

type run struct {
	owner, span uint64
	members     string
}

const (
	spanBits    = 12
	spanSize    = 1 << spanBits
	bitmapBytes = spanSize / 8
	mostListed  = bitmapBytes/2 - 1 // members of a list
)

func New() Set {
	less := func(a, b run) bool { return a.owner < b.owner || a.owner == b.owner && a.span < b.span }
	return Set{btree.NewBTreeGOptions(less, btree.Options{NoLocks: true})}
}

func (x Set) Copy() Set { return Set{x.runs.IsoCopy()} }

func (x Set) Add(owner, member uint64) {
	key := run{owner: owner, span: member >> spanBits}
	r, _ := x.runs.Get(key)
	if len(r.members) < 2*mostListed {
		at, found := place(r.members, member%spanSize)
		if !found {
			offset := [2]byte{byte(member % spanSize), byte(member % spanSize >> 8)}
			key.members = r.members[:at] + string(offset[:]) + r.members[at:]
			x.runs.Set(key)
		}
		return
	}
	set := expand(r.members)
	set.put(member % spanSize)
	key.members = set.shrink()
	x.runs.Set(key)
}

func (x Set) Remove(owner, member uint64) {
	key := run{owner: owner, span: member >> spanBits}
	r, ok := x.runs.Get(key)
	if !ok {
		return
	}
	if len(r.members) < bitmapBytes {
		at, found := place(r.members, member%spanSize)
		if !found {
			return
		}
		key.members = r.members[:at] + r.members[at+2:]
	} else {
		set := expand(r.members)
		set.drop(member % spanSize)
		key.members = set.shrink()
	}
	if key.members == "" {
		x.runs.Delete(key)
		return
	}
	x.runs.Set(key)
}

// Ascend calls fn with the owner's members above after, in order, until fn
// returns false.
func (x Set) Ascend(owner, after uint64, fn func(member uint64) bool) {
	if after == ^uint64(0) {
		return
	}
	from := after + 1
	x.runs.Ascend(run{owner: owner, span: from >> spanBits}, func(r run) bool {
		if r.owner != owner {
			return false
		}
		return each(r.members, func(offset uint64) bool {
			member := r.span<<spanBits | offset
			return member < from || fn(member)
		})
	})
}

// First returns the owner's lowest member, the highest number when it has none.
func (x Set) First(owner uint64) uint64 {
	lowest := ^uint64(0)
	x.Ascend(owner, 0, func(member uint64) bool { lowest = member; return false })
	return lowest
}

// Count says how many members the owner has.
func (x Set) Count(owner uint64) (n int) {
	x.runs.Ascend(run{owner: owner}, func(r run) bool {
		if r.owner != owner {
			return false
		}
		if len(r.members) < bitmapBytes {
			n += len(r.members) / 2
			return true
		}
		set := expand(r.members)
		for _, w := range set {
			n += bits.OnesCount64(w)
		}
		return true
	})
	return n
}

// Owns reports whether the owner has any member.
func (x Set) Owns(owner uint64) bool {
	found := false
	x.Ascend(owner, 0, func(uint64) bool { found = true; return false })
	return found
}

// place is where an offset stands in a list, or belongs.
func place(list string, offset uint64) (at int, found bool) {
	i, found := sort.Find(len(list)/2, func(i int) int { return cmp.Compare(offset, listed(list, 2*i)) })
	return 2 * i, found
}

func listed(list string, at int) uint64 { return uint64(list[at]) | uint64(list[at+1])<<8 }

// each calls fn with the offsets of a run in order; false when fn stopped it.
func each(members string, fn func(uint64) bool) bool {
	if len(members) == bitmapBytes {
		set := expand(members)
		return set.each(fn)
	}
	for at := 0; at < len(members); at += 2 {
		if !fn(listed(members, at)) {
			return false
		}
	}
	return true
}

// bitmap is a run unpacked.
type bitmap [spanSize / 64]uint64

func expand(s string) (b bitmap) {
	if len(s) == bitmapBytes {
		for i := range b {
			b[i] = binary.LittleEndian.Uint64([]byte(s[8*i : 8*i+8]))
		}
		return b
	}
	for at := 0; at < len(s); at += 2 {
		b.put(listed(s, at))
	}
	return b
}

func (b *bitmap) put(i uint64) { b[i/64] |= 1 << (i % 64) }

func (b *bitmap) drop(i uint64) { b[i/64] &^= 1 << (i % 64) }

// each calls fn with the members in order; false when fn stopped it.
func (b *bitmap) each(fn func(uint64) bool) bool {
	for i, w := range b {
		for ; w != 0; w &= w - 1 {
			if !fn(uint64(64*i + bits.TrailingZeros64(w))) {
				return false
			}
		}
	}
	return true
}

// shrink packs the run in the smaller form.
func (b *bitmap) shrink() string {
	n := 0
	for _, w := range b {
		n += bits.OnesCount64(w)
	}
	out := make([]byte, 0, min(2*n, bitmapBytes))
	if n > mostListed {
		for _, w := range b {
			out = binary.LittleEndian.AppendUint64(out, w)
		}
		return string(out)
	}
	b.each(func(i uint64) bool { out = append(out, byte(i), byte(i>>8)); return true })
	return string(out)
}

func (x Set) Equal(o Set) bool {
	if x.runs.Len() != o.runs.Len() {
		return false
	}
	same := true
	x.runs.Scan(func(r run) bool {
		q, ok := o.runs.Get(r)
		same = ok && q.members == r.members
		return same
	})
	return same
}
