package changefeed

import (
	"slices"
	"sort"

	"strake/files"
	"strake/proto/filespb"
)

// kept is the minimum number of changes that a Feed retains. It retains at most twice as many.
const kept = 1 << 16

// Change records a change to one inode.
type Change struct {
	Clock   files.Clock
	By      files.Session // 0 for the name server itself
	Inode   files.Inode
	Unnamed bool // one of the inode's names was removed
}

// Feed has the last changes of a file system.
type Feed struct {
	changes []Change    // in the order of their clocks
	from    files.Clock // the feed has all changes after this clock
}

// New returns a Feed that begins after a clock.
func New(from files.Clock) *Feed { return &Feed{from: from} }

// Add appends a change.
func (f *Feed) Add(c Change) {
	if len(f.changes) == 2*kept {
		f.from = f.changes[kept-1].Clock
		f.changes = slices.Delete(f.changes, 0, kept)
	}
	f.changes = append(f.changes, c)
}

// Between returns the changes with clocks in (after, until], leaving out the changes made by session
// except. An inode may appear several times.
func (f *Feed) Between(after, until files.Clock, except files.Session) *filespb.Changes {
	if after < f.from || after > until { // The second case occurs after a restore.
		return &filespb.Changes{Unknown: true}
	}
	past := func(clock files.Clock) int {
		return sort.Search(len(f.changes), func(i int) bool { return f.changes[i].Clock > clock })
	}
	out := &filespb.Changes{}
	for _, c := range f.changes[past(after):past(until)] {
		switch {
		case c.By == except:
		case c.Unnamed:
			out.Unnamed = append(out.Unnamed, uint64(c.Inode))
		default:
			out.Changed = append(out.Changed, uint64(c.Inode))
		}
	}
	return out
}
