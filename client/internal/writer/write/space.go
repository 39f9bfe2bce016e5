package write

import (
	"math"
	"slices"
	"time"

	"strake/internal/layout"
)

// spaceWait says what happens to pending writes when their segment is refused for lack of space.
type spaceWait struct {
	enabled bool // if set, they wait; otherwise they fail
	// StopWaiting sets after to the latest request; otherwise it is 0. If a later request is refused while
	// the log still ends at lastSeq, the pending writes fail.
	after   RequestID
	lastSeq layout.Seq
}

// WaitForSpace sets whether writes wait when a segment is refused for lack of space. If so,
// the caller must free space or call StopWaiting whenever Starved is true.
func (c *Core) WaitForSpace(wait bool) { c.space = spaceWait{enabled: wait} }

// Starved reports whether a stripe waits for a segment that was refused for lack of space.
func (c *Core) Starved() bool { return c.need && c.noRoom && c.err == nil }

// Pending reports whether a write has not been cut yet.
func (c *Core) Pending() bool { return c.pending.Len() > 0 }

// StopWaiting reports that no space is being freed, as of the log up to seq. The core asks for
// a segment once more, and fails the pending writes if that is refused.
func (c *Core) StopWaiting(now time.Duration, seq layout.Seq) {
	if c.Starved() && (c.space.after == 0 || c.space.lastSeq != seq) {
		c.space.after, c.space.lastSeq, c.retry = c.requests, seq, backoff{}
		c.step(now)
	}
}

// keepsWaiting reports whether pending writes keep waiting after an allocation was refused.
func (c *Core) keepsWaiting(refused *Allocation) bool {
	s := &c.space
	if !s.enabled || s.after != 0 && refused.Request > s.after && s.lastSeq == c.lastSeq {
		s.after = 0
		return false
	}
	return true
}

// movableShards limits the unflushed payload while space is scarce, because a failover must find room for
// all of it. Once the payload is this many times the shard length, the writer opens no further segment. A
// shard is then an eighth of a device's free space, so the payload fits in half of that space, even
// with k = 1.
const movableShards = 4

// movable returns how much unflushed payload a failover is sure to find room for (I4 of package
// backpressure). Only a lack of space makes shards shorter than those of a first segment.
func (c *Core) movable() int64 {
	if c.forMap || c.lastLength == 0 || c.lastLength >= layout.FirstShardLength {
		return math.MaxInt64
	}
	return movableShards * int64(c.lastLength)
}

// Unflushed returns the payload of the stripes that a failover would move.
func (c *Core) Unflushed() int64 { return c.held - c.pendBlocks.Bytes() }

// SyncAll makes the core flush every stripe that has a seq, and returns the last seq. Unlike Flush
// it does not wait for pending writes, which may themselves wait for space.
func (c *Core) SyncAll(now time.Duration) layout.Seq {
	c.autoFlushSeq = c.lastSeq
	c.step(now)
	return c.autoFlushSeq
}

// Unsealed describes a segment that the core holds. Sizes are in bytes on all shards.
type Unsealed struct {
	ID              layout.SegmentID
	Written, Unused int64
	Ended           bool // it takes no more stripes, and its seal is not recorded yet
	Geometry        layout.Geometry
}

// Unsealed lists the core's segments, except the one for relocations.
func (c *Core) Unsealed() (list []Unsealed) {
	for _, s := range slices.Concat(c.closed, c.open, c.spares) {
		if shards := int64(len(s.shards)); s != c.cold.segment {
			list = append(list, Unsealed{s.pub.ID, int64(s.end) * shards, int64(s.pub.Length-s.end) * shards, s.state >= full, s.pub.Geometry})
		}
	}
	return list
}

// Unsealed lists the map writer's segments.
func (w *MapWriter) Unsealed() []Unsealed { return w.c.Unsealed() }

// Sealing reports whether a map segment has ended and its seal is not recorded yet.
func (w *MapWriter) Sealing(id layout.SegmentID) bool { return w.c.Sealing(id) }

// Consumed counts the stripes of the application's writes and discards.
type Consumed struct {
	Stripes int64
	Payload int64 // bytes
	Stored  int64 // bytes of their rows, on all shards
	Wide    int64 // the part of Stored that was spread over several segments
}

// Consumed returns the totals since the core was created.
func (c *Core) Consumed() Consumed { return c.consumed }
