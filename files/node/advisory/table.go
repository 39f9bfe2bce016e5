package advisory

import (
	"context"
	"slices"
	"syscall"

	"strake/files"
	"strake/files/locks"
)

// This file records which programs of one node hold the advisory locks of a file, through
// which handles, and which locks they have lost. It does not decide whether a lock may be granted. It
// does no I/O, and is not safe for concurrent use.
//
// Each locked byte belongs to the handle through which its owner has last locked it, and the close
// of a handle releases exactly its own bytes. An owner's number cannot decide that. Linux derives it
// from the address of the open file, and may give that address to a new open file before it has
// reported the release of the old one.

// Program is the holder of an advisory lock.
type Program interface {
	// Made reports whether the program has made the call that a context belongs to.
	Made(ctx context.Context) bool
}

// Grant is a lock with its holder. H identifies an open file.
type Grant[H comparable] struct {
	locks.Lock
	Handle  H
	Program Program // may be nil
}

// Holding is what one owner has locked through one handle.
type Holding[H comparable] struct {
	Grant[H]           // the last lock that it took
	Ranges   locks.Set // held or lost; never empty
}

// Table has the locks of one file. The zero value has none.
type Table[H comparable] struct {
	Held     locks.Set
	Lost     locks.Set    // locks that could not be reclaimed after a session ended, and have not been released since
	Holdings []Holding[H] // maps the locks in Held and Lost to their handles
}

// Add records a lock that is granted. It fails with ENOLCK if the file would have too many locks.
func (t *Table[H]) Add(g Grant[H]) error {
	next := t.Held.With(g.Lock)
	if len(next) > files.MaxLocks {
		return syscall.ENOLCK
	}
	t.Held = next
	t.assign(g)
	return nil
}

// Remove records that the owner of a lock has released its range. It can fail like Add, because
// releasing the middle of a range leaves two ranges.
func (t *Table[H]) Remove(l locks.Lock) error {
	next := t.Held.Without(l)
	if len(next) > files.MaxLocks {
		return syscall.ENOLCK
	}
	t.Held, t.Lost = next, t.Lost.Without(l)
	t.unassign(l)
	return nil
}

// RemoveAll records that the locks of a handle have ended.
func (t *Table[H]) RemoveAll(h H) {
	for _, l := range t.rangesOf(h) {
		t.Held, t.Lost = t.Held.Without(l), t.Lost.Without(l)
	}
	t.Holdings = slices.DeleteFunc(t.Holdings, func(own Holding[H]) bool { return own.Handle == h })
}

// Keep records which of the held locks have passed to a new session, and returns the others, which are lost.
func (t *Table[H]) Keep(kept locks.Set) (lost locks.Set) {
	var held locks.Set
	for _, l := range t.Held {
		if kept.Covers(l) {
			held = append(held, l)
		} else {
			lost = append(lost, l)
		}
	}
	t.Held, t.Lost = held, slices.Concat(t.Lost, lost)
	return lost
}

// RemoveUnassigned ends the locks that belong to no handle.
func (t *Table[H]) RemoveUnassigned() {
	unassigned := slices.Concat(t.Held, t.Lost)
	for _, own := range t.Holdings {
		for _, l := range own.Ranges {
			unassigned = unassigned.Without(l)
		}
	}
	for _, l := range unassigned {
		t.Held, t.Lost = t.Held.Without(l), t.Lost.Without(l)
	}
}

// assign gives the bytes of a new lock to its handle.
func (t *Table[H]) assign(g Grant[H]) {
	t.unassign(g.Lock)
	for i, other := range t.Holdings {
		if other.Handle == g.Handle && other.SameOwner(g.Lock) {
			t.Holdings[i] = Holding[H]{g, other.Ranges.With(g.Lock)}
			return
		}
	}
	t.Holdings = append(t.Holdings, Holding[H]{g, locks.Set{g.Lock}})
}

// unassign removes the byte range of a lock from all handles of its owner.
func (t *Table[H]) unassign(l locks.Lock) {
	for i, other := range t.Holdings {
		if other.SameOwner(l) {
			t.Holdings[i].Ranges = other.Ranges.Without(l)
		}
	}
	t.Holdings = slices.DeleteFunc(t.Holdings, func(other Holding[H]) bool { return len(other.Ranges) == 0 })
}

// rangesOf returns the locks that end with a handle. After the crash of a process that ran a release before
// 0.6.0, each handle counts as having lost the whole file, so the ranges of two handles can overlap. The
// lock on such bytes ends with the last of those handles.
func (t *Table[H]) rangesOf(h H) (ending locks.Set) {
	for _, own := range t.Holdings {
		if own.Handle == h {
			ending = append(ending, own.Ranges...)
		}
	}
	for _, other := range t.Holdings {
		if other.Handle == h || !ending.HasOwner(other.Lock) {
			continue
		}
		for _, l := range other.Ranges {
			ending = ending.Without(l)
		}
	}
	return ending
}

// MarkClosing sets locks.Lock.Closing in the held locks that end with a handle.
func (t *Table[H]) MarkClosing(h H, closing bool) {
	for _, l := range t.rangesOf(h) {
		differs := slices.ContainsFunc(t.Held.Overlapping(l), func(held locks.Lock) bool { return held.Closing != closing })
		if differs {
			l.Closing = closing
			t.Held = t.Held.With(l)
		}
	}
}

// Has reports whether any lock, held or lost, belongs to a handle.
func (t *Table[H]) Has(h H) bool {
	return slices.ContainsFunc(t.Holdings, func(own Holding[H]) bool { return own.Handle == h })
}

// LostBy reports whether a lock that was taken through a handle is lost.
func (t *Table[H]) LostBy(h H) bool {
	isLost := func(own Holding[H]) bool { return own.Handle == h && t.Lost.HasOwner(own.Lock) }
	return len(t.Lost) > 0 && slices.ContainsFunc(t.Holdings, isLost)
}

// Losers returns the programs that have lost an exclusive lock.
func (t *Table[H]) Losers() (list []Program) {
	for _, own := range t.Holdings {
		if own.Program != nil && hasExclusive(t.Lost, own.Lock) {
			list = append(list, own.Program)
		}
	}
	return list
}

// Owners returns a lock on the whole file for each owner that has taken locks through handle h, even if
// they were lost. The returned lock is exclusive if any lock of that owner is.
func (t *Table[H]) Owners(h H) (list []locks.Lock) {
	for _, own := range t.Holdings {
		if own.Handle == h {
			l := locks.Whole(own.Kind, own.Owner, hasExclusive(t.Held, own.Lock) || hasExclusive(t.Lost, own.Lock))
			l.PID = own.PID
			list = append(list, l)
		}
	}
	return list
}

func hasExclusive(set locks.Set, owner locks.Lock) bool {
	return slices.ContainsFunc(set, func(l locks.Lock) bool { return l.Exclusive && l.SameOwner(owner) })
}
