package index

import "encoding/binary"

// Loader fills an empty Set with members that come in ascending order for each owner. It updates the B-tree once per
// run, whereas Set.Add updates it once per member.
type Loader struct {
	set  Set
	open map[uint64]*openRun // by owner
}

// openRun is an owner's last run while it grows.
type openRun struct {
	first, last uint64
	gaps        []byte
}

// Loader returns a Loader for x, which is incomplete until Flush.
func (x Set) Loader() *Loader { return &Loader{x, map[uint64]*openRun{}} }

// Add adds a member that is not below the owner's others.
func (l *Loader) Add(owner, member uint64) {
	switch r := l.open[owner]; {
	case r == nil:
		l.open[owner] = &openRun{first: member, last: member}
	case member == r.last:
	case len(r.gaps) < fullRun:
		r.gaps, r.last = binary.AppendUvarint(r.gaps, member-r.last), member
	default:
		l.put(owner, r)
		*r = openRun{member, member, r.gaps[:0]}
	}
}

// Flush completes the Set.
func (l *Loader) Flush() {
	for owner, r := range l.open { // the order does not change the Set
		l.put(owner, r)
	}
	clear(l.open)
}

func (l *Loader) put(owner uint64, r *openRun) {
	l.set.runs.Set(run{owner, r.first, r.last, string(r.gaps)})
}
