package gc

import (
	"slices"

	"strake/client/internal/writer/write"
	"strake/internal/layout"
)

// maxPasses bounds the passes of a collection over a volume that does not change. The later ones
// retry what failed, and pack what the earlier ones wrote.
const maxPasses = 3

// pass tries once each segment that existed when it began. So every collection ends, and none
// needs to judge whether its rounds were useful. The zero value offers no segment.
type pass struct {
	number int
	newest layout.SegmentID
	tried  map[layout.SegmentID]bool
}

// next returns the pass after p.
func (p *pass) next(u *usage) pass {
	n := pass{number: p.number + 1, tried: map[layout.SegmentID]bool{}}
	for _, s := range slices.Concat(u.data, u.allPages) {
		n.newest = max(n.newest, s.Segment)
	}
	for _, s := range u.survey.Segments {
		n.newest = max(n.newest, s.ID)
	}
	return n
}

func (p *pass) skips(id layout.SegmentID) bool { return id > p.newest || p.tried[id] }

// mark records whether a round's segments have had their try.
func (p *pass) mark(r *round, tried bool) {
	for _, id := range slices.Concat(r.victims, r.dead, r.mapSegments) {
		if id <= p.newest {
			p.tried[id] = tried
		}
	}
}

// version changes with everything that makes garbage, except the Collector's own work.
type version struct {
	consumed  write.Consumed
	snapshots uint64
}
