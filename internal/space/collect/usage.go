package collect

import (
	"slices"
	"time"

	"strake/internal/layout"
)

// Usage is what a volume's segments hold at one moment. A snapshot is called lasting if it is not expected
// to be removed in a rotation of snapshots; see layout.Held.Rolls.
type Usage struct {
	Own         []Segment // sealed, and needed by no lasting snapshot
	Held        []Segment // sealed, and needed by a lasting snapshot
	Compactable []Segment // held by snapshots that can all get new maps
	Pages       []Pages   // sealed map segments
	// Unsealed and UnsealedPages count the live blocks in segments that are not sealed.
	Unsealed, UnsealedPages layout.BlockCount

	Head          layout.Seq       // the log's last seq
	Newest        layout.SegmentID // the newest segment that the volume or its snapshots refer to
	Stripes       int64            // stripes written by the application; anything that creates garbage changes this or Stamp
	Stamp         uint64           // changes whenever the volume's snapshots change
	Busy          bool             // the application writes, so more garbage is tolerated
	FailedSurveys int              // how often in a row the snapshots could not be measured

	// Lost segments cannot be read in full. Evacuate lists the lost segments whose live blocks are all
	// readable.
	Lost, Evacuate []layout.SegmentID
	// Former, FormerHeld and FormerPages are the segments in Own, Compactable and Pages that are to be
	// rewritten because the volume's geometry was changed.
	Former, FormerHeld []Segment
	FormerPages        []layout.SegmentID
	// Repackable are the data segments that snapshots hold and that can be compacted, if some are narrow or
	// many are small. MapCost is the most that the snapshots' new maps would take.
	Repackable []Segment
	MapCost    int64
	// Inherited and InheritedPages are the segments of ancestors with live blocks. With Flatten they
	// are to be emptied.
	Inherited      []Segment
	InheritedPages []layout.SegmentID
	Flatten        bool
}

// totals returns the space needed by the live blocks that no snapshot holds, and the amount of garbage.
func (u *Usage) totals(g layout.Geometry) (needed, garbage int64) {
	own := Free(u.Own)
	garbage, _ = Garbage(slices.Concat(own, u.Compactable), g)
	live := u.Unsealed + u.UnsealedPages
	for _, s := range own {
		live += s.Live
	}
	for _, p := range u.Pages {
		live += p.Live
		garbage += max(0, p.Stored-Needs(p.Live, g))
	}
	return Needs(live, g), garbage
}

// emptiable returns the segments that a round may choose as victims. If soon is set, it counts only the space
// that writes can use soon: it excludes space that a snapshot keeps, and space on servers that new,
// narrower segments cannot use.
func (c *Core) emptiable(u *Usage, soon bool) []Segment {
	list := slices.Clone(u.Own)
	for _, s := range u.Compactable {
		// A segment that clones share is freed only once they have caught up with the new map, which may
		// take long. So its copies must not use the collectors' reserve.
		needsReserve := s.Cloned && Needs(s.Live, c.target) > c.answer.Room
		if !needsReserve && !slices.Contains(u.Lost, s.ID) {
			list = append(list, s)
		}
	}
	if !soon {
		return list
	}
	up := c.target.Shards()
	for i := range list {
		if s := &list[i]; s.Shards > up {
			s.Stored = s.Stored / int64(s.Shards) * int64(up)
		} else if up == c.Geometry.Shards() { // Only the tier's average share on down devices is known.
			s.Stored -= s.Stored / 1000 * c.answer.DownPermille
		}
	}
	return Free(list)
}

const (
	// While writes depend on the collection, a segment that could not be read is tried again after urgentSkip,
	// up to transientFailures times. In total, the retries take longer than the restart of a server.
	urgentSkip        = 2 * time.Second
	transientFailures = 15
	// Otherwise it is skipped for FirstSkip, which doubles with each failure up to longestSkip.
	FirstSkip   = time.Minute
	longestSkip = time.Hour
)

// skipList has the segments whose live blocks could not be read. They are tried again later,
// because their servers may come back.
type skipList map[layout.SegmentID]skipEntry

type skipEntry struct {
	failures  int
	at        time.Time     // of the last failure
	delay     time.Duration // how long to skip it after that
	transient bool          // the failure may still be temporary
}

// Skip leaves a segment whose live blocks could not be read out of the next rounds.
func (c *Core) Skip(now time.Time, id layout.SegmentID, corrupt bool) {
	last := c.skipped[id]
	c.skipped[id] = skipEntry{failures: last.failures + 1, at: now, delay: min(max(2*last.delay, FirstSkip), longestSkip),
		transient: last.failures < transientFailures && !corrupt}
}

// filter returns a copy of list without the segments that are skipped now.
func (l skipList) filter(list []Segment, now time.Time, urgent bool) []Segment {
	return slices.DeleteFunc(slices.Clone(list), func(s Segment) bool {
		e, failed := l[s.ID]
		if urgent && e.transient {
			e.delay = urgentSkip
		}
		return failed && !s.dead() && now.Sub(e.at) < e.delay
	})
}

// readable returns a copy of list without the unreadable segments, whose space no writer should wait for.
func (l skipList) readable(list []Segment) []Segment {
	return slices.DeleteFunc(slices.Clone(list), func(s Segment) bool {
		e, failed := l[s.ID]
		return failed && !s.dead() && !e.transient
	})
}

// dead reports whether the next map root frees the segment without any relocation.
func (s *Segment) dead() bool { return s.Live == 0 && !s.Compact }
