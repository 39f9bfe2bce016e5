package index

// Split is a Set for thousands of owners whose members mostly come in ascending order. It keeps
// each owner's newest run in a second, small tree. Adding to that run searches and copies a
// short path, however large the set is.
type Split struct {
	older  Set
	newest Set // an owner's members here are above all of its members in older
}

// NewSplit returns an empty Split.
func NewSplit() Split { return Split{New(), New()} }

// Copy returns a Split that does not change with x.
func (x Split) Copy() Split { return Split{x.older.Copy(), x.newest.Copy()} }

// Loader returns a Loader for an empty Split.
func (x Split) Loader() *Loader { return x.older.Loader() }

// Add adds a pair, unless it is there.
func (x Split) Add(owner, member uint64) {
	r, ok := x.newest.floor(owner, member)
	switch {
	case !ok:
		if last, ok := x.older.floor(owner, ^uint64(0)); ok && member <= last.last {
			x.older.Add(owner, member)
			return
		}
	case member > r.last && len(r.gaps) >= fullRun:
		for ; ok; r, ok = x.newest.floor(owner, member) {
			x.newest.runs.Delete(r)
			x.older.runs.Set(r)
		}
	}
	x.newest.addAt(r, ok, owner, member)
}

// Remove removes a pair, if it is there.
func (x Split) Remove(owner, member uint64) {
	x.newest.Remove(owner, member)
	x.older.Remove(owner, member)
}

// Ascend calls fn with the owner's members above after, in order, until fn returns false.
func (x Split) Ascend(owner, after uint64, fn func(member uint64) bool) {
	more := true
	x.older.Ascend(owner, after, func(member uint64) bool { more = fn(member); return more })
	if more {
		x.newest.Ascend(owner, after, fn)
	}
}

// Owns reports whether the owner has any member.
func (x Split) Owns(owner uint64) bool { return x.newest.Owns(owner) || x.older.Owns(owner) }

// Equal reports whether two sets have the same pairs.
func (x Split) Equal(o Split) bool { return x.joined().Equal(o.joined()) }

// joined returns the pairs as a new Set. It does not change x, which others may be reading.
func (x Split) joined() Set {
	all := New()
	for _, part := range []Set{x.older, x.newest} {
		part.runs.Scan(func(r run) bool { all.runs.Load(r); return true })
	}
	return all
}
