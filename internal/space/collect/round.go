package collect

import (
	"slices"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

// kind is the reason for a round.
type kind uint8

const (
	cleaning kind = iota
	evacuating
	reshaping
	flattening
	repack
)

// Round is one batch of garbage collection. It ends with a new map root, which frees the emptied segments.
// The zero value moves nothing, at the lowest rate.
type Round struct {
	Victims     []Segment          // whose live blocks are relocated
	Dead        []layout.SegmentID // without live blocks: the root alone frees them
	MapSegments []layout.SegmentID // whose pages are written again
	Compact     bool               // snapshots hold the victims, and get new maps too
	Flat        bool               // the root declares the clone independent of its ancestors
	Widens      bool               // the round is useful only if its copies are wider than the victims
	// Level is the urgency of the round. At backpressure.Short and above, the shell must batch the victims
	// as Next says.
	Level backpressure.Level
	// Geometry is what the relocated blocks must get for the round to be of use, or zero if any will do.
	Geometry layout.Geometry

	kind       kind
	live, gain int64 // bytes that it is expected to move, and to free
}

func (r *Round) empty() bool { return len(r.Victims)+len(r.Dead)+len(r.MapSegments) == 0 }

// add adds a segment to be emptied.
func (r *Round) add(s Segment) {
	r.live += s.Live.Bytes()
	if s.dead() {
		r.Dead = append(r.Dead, s.ID)
	} else {
		r.Victims = append(r.Victims, s)
	}
}

// IDs returns the IDs of segments.
func IDs(list []Segment) (ids []layout.SegmentID) {
	for _, s := range list {
		ids = append(ids, s.ID)
	}
	return ids
}

// paddingShare allows for the last row of each relocation, which may be partly empty. A relocation
// has at least twice as many rows, unless it is the victim's last.
const paddingShare = 32

// Length returns the shard length that a victim's live blocks need in segments of k data shards.
func (s *Segment) Length(k uint8) layout.ShardOffset {
	rows := (int64(s.Live) + int64(k) - 1) / int64(k)
	return layout.ShardOffset((rows + rows/paddingShare) * layout.BlockSize)
}

// Next returns how many of the victims to move into a segment with unused bytes free in each shard (I3 of
// package backpressure). The first victim is always included, because the shell requested a segment of its
// length.
func Next(victims []Segment, k uint8, unused layout.ShardOffset) int {
	for i := range victims {
		unused -= victims[i].Length(k)
		if unused < 0 {
			return max(i, 1)
		}
	}
	return len(victims)
}

// These are the rates at which a round moves data, in bytes per second. The devices' schedulers limit its
// reads further, but not its use of processors and the network. Measurements show that the first two rates
// do not affect the latency of other requests.
const (
	readRate    = 22 << 20  // while foreground reads are running
	busyRate    = 32 << 20  // while the application is writing
	idleRate    = 256 << 20 // without other traffic, or while the cell is filling up
	reshapeRate = 2 << 30   // for a geometry change without other traffic; an operator may be waiting
)

// Activity describes the work that competes with a round, or waits for it.
type Activity struct {
	OthersRead, Writes, Reshapes bool
	// WideRate is what the volume's wide writes store, in bytes a second with parity. Those are the large
	// writes that a writer spreads over several open segments.
	WideRate int64
}

// maxPace bounds a round's rate as a multiple of Activity.WideRate, for rounds that free little.
const maxPace = 2

// Rate returns how many bytes a second the round may move now, or 0 if there is no limit. Wide
// writes can outrun any fixed rate, so while they run, a round frees space as fast as they consume it.
func (r *Round) Rate(a Activity) int64 {
	if r.Level == backpressure.Urgent {
		return 0
	}
	var pace float64
	if r.gain > 0 {
		pace = min(float64(r.live)/float64(r.gain), maxPace)
	}
	return max(r.minRate(a), int64(pace*float64(a.WideRate)))
}

func (r *Round) minRate(a Activity) int64 {
	switch {
	case r.Level >= backpressure.Filling:
		return idleRate
	case a.OthersRead:
		return readRate
	case a.Writes:
		return busyRate
	case a.Reshapes:
		return reshapeRate
	}
	return idleRate
}

// maxPasses bounds the passes of a collection over a volume that does not change. The second
// retries what failed, and the third packs what the earlier ones wrote.
const maxPasses = 3

// pass makes one attempt on each segment that existed when the pass began. So every collection ends without
// having to decide whether its rounds were useful. The zero value offers no segment.
type pass struct {
	number  int
	newest  layout.SegmentID
	tried   map[layout.SegmentID]bool
	stripes int64 // Usage.Stripes and Usage.Stamp when it began
	stamp   uint64
}

func (p *pass) next(u *Usage) pass {
	return pass{number: p.number + 1, newest: u.Newest, tried: map[layout.SegmentID]bool{}, stripes: u.Stripes, stamp: u.Stamp}
}

func (p *pass) skips(id layout.SegmentID) bool { return id > p.newest || p.tried[id] }

// NewPasses starts the passes over, after something other than a round has made garbage.
func (c *Core) NewPasses() { c.run.pass = pass{} }

// attempt is one way to empty a segment for a reason other than garbage.
type attempt struct {
	segment layout.SegmentID
	kind    kind
	compact bool
}

// mark records whether a round's segments have been tried.
func (c *Core) mark(r *Round, tried bool) {
	for _, id := range slices.Concat(IDs(r.Victims), r.Dead, r.MapSegments) {
		if id <= c.run.pass.newest {
			c.run.pass.tried[id] = tried
		}
		if r.kind != cleaning {
			c.run.tried[attempt{id, r.kind, r.Compact}] = tried
		}
	}
}

// untried reports whether a round may still try a segment.
func (c *Core) untried(r *Round, id layout.SegmentID) bool {
	return !c.run.tried[attempt{id, r.kind, r.Compact}]
}
