package write

import (
	"slices"
	"time"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// segState is a segment's lifecycle state. It only increases.
type segState uint8

const (
	spare     segState = iota // granted, never used
	open                      // accepts new stripes
	full                      // accepts no new stripes; sealed once its stripes are flushed
	abandoned                 // failed, or returned unused; its unflushed stripes were displaced
)

// shard is the core's state for one shard of a segment. Successful appends are counted in the order of their
// replies. A sync covers only those that were counted before it was sent.
type shard struct {
	Shard  // Incarnation is the one that stored all counted appends
	device *device
	stored uint32 // number of successful appends
	dirty  uint32 // value of stored after the last append without the Durable flag
	synced uint32 // all appends up to this count are durable
}

// segment is a granted segment as the core sees it.
type segment struct {
	pub           *Segment
	state         segState
	cold          bool               // opened for relocations; accepts no new client writes
	urgent        bool               // granted from the reserve and beyond any quota, so it accepts no new payload
	end           layout.ShardOffset // where the next row begins
	last          layout.Seq         // highest seq placed here; later ones are higher
	knownFailures int                // Core.failures when the segment was requested
	narrowedFor   []layout.ServerID  // the servers that its request avoided, if it is narrow
	stripes       int                // stripes placed here, including those that moved away
	live          int                // unflushed stripes whose current copy is here
	flight        int                // live stripes that some participant has not stored yet
	kept          int                // stripes whose keptIn is this segment
	shards        []shard

	seal     stripe.Seal // flushed stripes
	recorded stripe.Seal // for a map segment, the seal as of the last recorded root
	sealing  bool        // a SealSegment is in flight
	retry    backoff     // delays SealSegment
}

func (c *Core) newSegment(g Segment) *segment {
	pub := &g
	c.cfg.Geometry.K = max(c.cfg.Geometry.K, g.Geometry.K)
	s := &segment{pub: pub, seal: stripe.NewSeal(g.ID, g.Geometry), shards: make([]shard, len(g.Shards))}
	s.recorded = s.seal.Clone()
	for i, sh := range g.Shards {
		s.shards[i] = shard{Shard: sh, device: c.peers.device(sh)}
	}
	return s
}

// room returns the most payload blocks that the segment's next stripe can hold.
func (s *segment) room() layout.BlockCount {
	if s.urgent {
		return 0
	}
	return layout.BlockCount(s.pub.Geometry.K) * s.rows()
}

// fits reports whether a stripe with n payload blocks and the given seq can be appended to s.
func (s *segment) fits(n layout.BlockCount, seq layout.Seq) bool {
	unit := layout.ShardOffset(s.pub.Geometry.ShapeFor(n, seq).Unit)
	return s.last < seq && s.stripes < MaxSegmentStripes && s.end+unit <= s.pub.Length
}

func (s *segment) onServer(v *server) bool {
	for i := range s.shards {
		if s.shards[i].device.server == v {
			return true
		}
	}
	return false
}

// healthy reports whether no shard is on an avoided server. It ignores failures from before the segment was
// requested: the request listed those servers, so the metadata service had no better placement.
func (s *segment) healthy(now time.Duration) bool {
	for i := range s.shards {
		if v := s.shards[i].device.server; v.avoided(now) && s.knownFailures < v.failure {
			return false
		}
	}
	return true
}

// take reserves the next row for a stripe and returns its offset.
func (s *segment) take(seq layout.Seq, unit uint32) layout.ShardOffset {
	at := s.end
	s.end += layout.ShardOffset(unit)
	s.last = seq
	s.stripes++
	s.live++
	s.flight++
	return at
}

// Appendable reports whether a stripe, new or displaced, may still be placed in a granted segment. Once
// false, it stays false.
func (c *Core) Appendable(id layout.SegmentID) bool {
	is := func(s *segment) bool { return s.pub.ID == id }
	return slices.ContainsFunc(c.open, is) || slices.ContainsFunc(c.spares, is)
}

// spent reports whether the segment has reached its length or its stripe limit.
func (s *segment) spent() bool {
	return s.end+layout.BlockSize > s.pub.Length || s.stripes >= MaxSegmentStripes
}
