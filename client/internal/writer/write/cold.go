package write

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// Relocated blocks are cold: they have outlived the blocks written with them. They get their own segment for
// two reasons. It keeps them apart from blocks that will soon be overwritten. And when space is short it
// comes from the reserve, which client writes must not consume.

// cold is the open segment for relocations, and the request for one.
type cold struct {
	segment    *segment    // open, or nil
	allocation *Allocation // in flight, or nil
	refused    error       // why the last request was refused; nil when it was not
	retry      backoff
	length     layout.ShardOffset // the shortest shard that the next request may get
	asked      layout.ShardOffset // the minimum length with which the open segment was requested
}

// RelocationRoom returns the geometry of the next relocation, how many blocks it may hold, and whether Relocate would
// accept it now. Without a segment the room is 0 and the core requests one, so the caller should call again after each
// event. An error says why the request was refused. A later call then requests a segment again.
func (c *Core) RelocationRoom(now time.Duration) (g layout.Geometry, room layout.BlockCount, ready bool, err error) {
	switch {
	case c.err != nil:
		return g, 0, false, c.err
	case c.releasing:
		return g, 0, false, errs.New(errs.Closed, "relocate", "the volume is being released")
	}
	if s := c.cold.segment; s != nil {
		ready = now >= c.pauseUntil && c.moving.Len() == 0 && s.flight < min(max(coldInFlight, c.coldDepth()), c.cfg.InFlight) &&
			c.Unflushed() < c.cfg.MemoryCap // writes that wait for space may fill the cap
		return s.pub.Geometry, s.room(), ready, nil
	}
	err, c.cold.refused = c.cold.refused, nil
	if c.cold.allocation == nil && err == nil && c.cold.retry.passed(now) {
		c.requests++
		c.cold.allocation = &Allocation{Request: c.requests, Cold: true, Count: 1, MinLength: c.cold.length, Avoid: c.peers.avoided(now), failures: c.failures}
		c.do(Action{Kind: Allocate, Allocation: c.cold.allocation})
	}
	return g, 0, false, err
}

// coldDepth is how many relocations should be prepared at once. A wide writer (see wide.go) makes garbage
// faster than one relocation at a time could free it.
func (c *Core) coldDepth() int { return min(c.Width(), maxColdDepth) }

// RelocationDepth returns how many relocations of the given size to prepare at once. If that is more than one, the open
// segment has room for all of them.
func (c *Core) RelocationDepth(blocks layout.BlockCount) int {
	s := c.cold.segment
	if s == nil {
		return 1
	}
	unit := s.pub.Geometry.ShapeFor(min(blocks, fullStripe(s.pub.Geometry)), c.lastSeq+1).UnitBlocks().Bytes()
	return max(1, min(c.coldDepth(), int(int64(c.ColdUnused())/unit)))
}

// ReserveCold sets the minimum shard length of the next segment for relocations, and closes the open one if it has less
// than that left. An unused segment that was already requested with that length stays open, because the cell allows no
// longer shard.
func (c *Core) ReserveCold(now time.Duration, length layout.ShardOffset) {
	if s := c.cold.segment; s != nil && c.ColdUnused() < length && (s.stripes > 0 || c.cold.asked < length) {
		c.CloseCold(now)
	}
	c.cold.length = length
}

// ColdUnused returns the unused length of each shard of the cold segment.
func (c *Core) ColdUnused() layout.ShardOffset {
	if s := c.cold.segment; s != nil {
		return s.pub.Length - s.end
	}
	return 0
}

// Relocate cuts a stripe of relocated blocks. RelocationRoom must have just reported ready. The stripe
// overtakes pending writes, which may be waiting for the space that it helps to free. One WriteDone follows.
func (c *Core) Relocate(now time.Duration, id WriteID, ranges []stripe.Range) {
	s, st := c.cold.segment, c.newStripe()
	h := st.Header
	st.Copy, h.Seq, h.Flags = 1, c.lastSeq+1, stripe.Relocation
	for _, r := range ranges {
		st.addRange(r)
		h.Blocks += r.Count
	}
	blocks := layout.BlockCount(h.Blocks)
	st.addPiece(Piece{Write: id, Blocks: blocks})
	c.held += blocks.Bytes()
	c.acks.Push(waiter{write: id, seq: h.Seq})
	c.enter(now, st, s, s.pub.Geometry.ShapeFor(blocks, h.Seq))
	c.step(now)
}

// CloseCold ends the segment for relocations: it is sealed once all its stripes are flushed.
func (c *Core) CloseCold(now time.Duration) {
	if s := c.cold.segment; s != nil && c.err == nil {
		c.close(s, full)
		c.sealAll(now)
	}
	c.cold.length = 0
}

// grantedCold handles the reply to a cold allocation. It returns false if id is a different request.
func (c *Core) grantedCold(now time.Duration, id RequestID, segments []Segment, err error) bool {
	a := c.cold.allocation
	if a == nil || a.Request != id {
		return false
	}
	c.cold.allocation = nil
	if err == nil {
		err = c.checkGrant(segments)
	}
	switch {
	case err == nil:
		s := c.newSegment(segments[0])
		s.knownFailures, s.cold, s.state = a.failures, true, open
		c.open = append(c.open, s)
		c.cold.segment, c.cold.retry = s, backoff{}
		c.cold.asked, c.cold.length = a.MinLength, 0
	case fatalMetaError(err):
		c.end(errs.Wrap(err, "allocate a segment for relocations"))
		return true
	case errs.KindOf(err) == errs.NoSpace: // Writes may wait for the relocation.
		c.cold.refused = err
		c.cold.retry.refused(now, noSpaceRetry)
	default:
		c.cold.refused = err
		c.cold.retry.refused(now, retryMax)
	}
	c.step(now)
	return true
}

// openForWrites returns the number of open segments for client writes.
func (c *Core) openForWrites() int {
	if c.cold.segment != nil {
		return len(c.open) - 1
	}
	return len(c.open)
}
