package locks

import (
	"iter"
	"slices"

	"strake/proto/filespb"
)

// Set holds locks on one file. Its methods do not change it, so copies may share its array.
type Set []Lock

// With returns the set after an owner has taken a lock. That replaces the owner's other locks within its range, and
// merges with those of the same mode that it touches, as POSIX requires. Two locks are merged only if they
// agree in Closing.
func (s Set) With(l Lock) Set {
	rest := s.Without(l)
	rest = slices.DeleteFunc(rest, func(other Lock) bool {
		adjacent := other.Last+1 == l.First || l.Last+1 == other.First
		merges := adjacent && other.SameOwner(l) && other.Exclusive == l.Exclusive && other.Closing == l.Closing
		if merges {
			l.First, l.Last = min(l.First, other.First), max(l.Last, other.Last)
		}
		return merges
	})
	return append(rest, l)
}

// Without returns the set after an owner has released the range of a lock.
func (s Set) Without(l Lock) (rest Set) {
	for _, other := range s {
		if !other.SameOwner(l) || !other.overlaps(l) {
			rest = append(rest, other)
			continue
		}
		if other.First < l.First {
			before := other
			before.Last = l.First - 1
			rest = append(rest, before)
		}
		if other.Last > l.Last {
			after := other
			after.First = l.Last + 1
			rest = append(rest, after)
		}
	}
	return rest
}

// Covers reports whether the owner of l already holds everything that l would grant.
func (s Set) Covers(l Lock) bool {
	missing := Set{l}
	for _, held := range s {
		if held.Exclusive || !l.Exclusive {
			missing = missing.Without(held)
		}
	}
	return len(missing) == 0
}

// Overlapping returns the locks that the owner of a lock holds in its range.
func (s Set) Overlapping(l Lock) Set {
	return slices.DeleteFunc(slices.Clone(s), func(other Lock) bool { return !other.SameOwner(l) || !other.overlaps(l) })
}

// HasOwner reports whether the owner of l holds any lock in the set.
func (s Set) HasOwner(l Lock) bool { return slices.ContainsFunc(s, l.SameOwner) }

// Conflict returns one of the held locks that conflicts with a wanted one. It prefers a lock that is not closing.
func Conflict(held iter.Seq[Lock], wanted Lock) (conflict Lock, found bool) {
	for l := range held {
		if !l.Conflicts(wanted) {
			continue
		}
		conflict, found = l, true
		if !l.Closing {
			break
		}
	}
	return conflict, found
}

// SetOf returns the locks in some messages.
func SetOf(list []*filespb.Lock) (s Set) {
	for _, m := range list {
		s = append(s, Of(m))
	}
	return s
}

// Messages is the inverse of SetOf.
func (s Set) Messages() (list []*filespb.Lock) {
	for _, l := range s {
		list = append(list, l.Message())
	}
	return list
}
