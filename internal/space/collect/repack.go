package collect

import (
	"cmp"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

// The pause after a collection that left segments to repack doubles from minRepackDelay up to maxRepackDelay.
const (
	minRepackDelay = time.Minute
	maxRepackDelay = time.Hour
)

// repacking holds the backoff state of each kind of repacking.
type repacking struct{ merge, widen, seal repackBackoff }

// repackBackoff is the backoff state of one kind of work. It delays the next attempt if the work fails or creates
// more work of the same kind. It is reset to its zero value when nothing is left to do.
type repackBackoff struct {
	collection int              // number of the collection that last started the work
	newest     layout.SegmentID // the newest segment at that time; the work skips later segments
	began      time.Time
	pause      time.Duration
}

// resume restarts the work in the current collection if its backoff has expired, and reports whether it
// restarted.
func (c *Core) resume(now time.Time, e *repackBackoff, u *Usage) bool {
	if e.collection == c.run.number || c.run.background && now.Before(e.began.Add(e.pause)) {
		return false
	}
	*e = repackBackoff{collection: c.run.number, newest: u.Newest, began: now, pause: min(max(2*e.pause, minRepackDelay), maxRepackDelay)}
	return true
}

// Shape says which segments are worth repacking: narrow ones are rewritten with all their shards (widened),
// and small ones are merged. The zero value selects none.
type Shape struct {
	Shards     int                // a segment with fewer is narrow
	SmallShard layout.ShardOffset // a segment whose shards are shorter on average is small
}

// Shape returns what is worth repacking, according to the leader's last answer.
func (c *Core) Shape() (s Shape) {
	if c.Level() >= backpressure.Short {
		return s
	}
	s.SmallShard = c.answer.SmallShard
	if c.answer.FullWidth && c.target == c.Geometry {
		s.Shards = c.Geometry.Shards()
	}
	return s
}

// Exceeds reports whether the shape selects segments that another does not.
func (s Shape) Exceeds(other Shape) bool {
	return s.Shards > other.Shards || s.SmallShard > other.SmallShard
}

// Narrow returns the segments that are to be widened.
func (s Shape) Narrow(list []Segment) (narrow []Segment) {
	for _, segment := range list {
		if segment.Shards < s.Shards {
			narrow = append(narrow, segment)
		}
	}
	return narrow
}

// Small returns the segments that are to be merged, smallest first. It skips segments that clones share,
// because each clone would have to catch up for no gain in space.
func (s Shape) Small(list []Segment) (small []Segment) {
	for _, segment := range list {
		if segment.Stored < int64(s.SmallShard)*int64(segment.Shards) && !segment.Cloned {
			small = append(small, segment)
		}
	}
	if len(small) <= backpressure.SmallSegments {
		return nil
	}
	slices.SortStableFunc(small, func(a, b Segment) int { return cmp.Compare(a.Live, b.Live) })
	return small
}

// SealNarrow returns the narrow unsealed segments of an idle volume, which the shell must seal so that
// they can be widened. A busy writer fills them by itself.
func (c *Core) SealNarrow(now time.Time, u *Usage, list []Unsealed) (ids []layout.SegmentID) {
	for _, s := range list {
		if s.Shards < c.Shape().Shards {
			ids = append(ids, s.ID)
		}
	}
	if len(ids) == 0 && c.repacking.seal.collection != c.run.number { // Their successors may be narrow too.
		c.repacking.seal = repackBackoff{}
	}
	if len(ids) == 0 || u.Busy {
		return nil
	}
	resumed := c.resume(now, &c.repacking.seal, u)
	if !resumed {
		return nil
	}
	return ids
}

// planMerging plans a round that empties small segments. The copies may have any width, because small
// segments accumulate precisely when servers are failing.
func (c *Core) planMerging(now time.Time, u *Usage) Round {
	r := c.planRepacking(now, u, &c.repacking.merge, c.Shape().Small, nil)
	if len(r.Victims) == 1 && len(r.Dead) == 0 { // The copy of a single victim would be just as small.
		return Round{}
	}
	return r
}

// planWidening plans a round that empties narrow segments.
func (c *Core) planWidening(now time.Time, u *Usage) Round {
	shape := c.Shape()
	if shape.Shards == 0 {
		return Round{}
	}
	var pages []Pages
	for _, p := range u.Pages {
		if p.Shards < shape.Shards && u.Stamp == 0 { // Snapshots would keep the old pages beside the new.
			pages = append(pages, p)
		}
	}
	r := c.planRepacking(now, u, &c.repacking.widen, shape.Narrow, pages)
	r.Geometry, r.Widens = c.Geometry, true
	return r
}

// planRepacking plans a round for some map segments, and for the data segments that pick selects: first
// those that the head alone needs, then those that snapshots hold.
func (c *Core) planRepacking(now time.Time, u *Usage, e *repackBackoff, pick func([]Segment) []Segment, pages []Pages) Round {
	r := Round{kind: repack}
	own, held := pick(c.skipped.filter(Free(u.Own), now, false)), pick(c.skipped.filter(u.Repackable, now, false))
	if storedIn(held) <= u.MapCost {
		held = nil
	}
	if len(own)+len(held)+len(pages) == 0 {
		*e = repackBackoff{}
		return r
	}
	c.resume(now, e, u)
	if e.collection != c.run.number {
		return r
	}
	// The copies must not use the headroom, even if a failover gives them a single data shard.
	room := c.answer.Room - c.answer.Headroom
	takes := func(id layout.SegmentID, blocks layout.BlockCount) bool {
		live := r.live + blocks.Bytes()
		full := r.live > 0 && live > c.roundBytes() || len(r.Victims) >= c.run.maxVictims && r.Compact
		return !full && live*int64(1+c.Geometry.M) <= room && id <= e.newest && c.untried(&r, id) && !slices.Contains(u.Lost, id)
	}
	addAll := func(list []Segment) {
		for _, s := range list {
			if takes(s.ID, s.Live) {
				r.add(s)
			}
		}
	}
	addAll(own)
	for _, p := range pages {
		if takes(p.ID, p.Live) {
			r.MapSegments = append(r.MapSegments, p.ID)
			r.live += p.Live.Bytes()
		}
	}
	if r.empty() {
		r.Compact = true
		room -= u.MapCost
		addAll(held)
	}
	return r
}

func storedIn(list []Segment) (bytes int64) {
	for _, s := range list {
		bytes += s.Stored
	}
	return bytes
}
