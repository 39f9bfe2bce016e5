package write

import (
	"slices"
	"time"

	"strake/internal/layout"
)

// A segment lies on k+m devices, however large the cell is. A writer that writes a lot of data therefore
// widens: it spreads its large writes round-robin over several open segments.
//
// The width depends on the bytes written, and not on the backlog, because even a slow import determines the
// layout that fast readers get later. The writer widens only by opening spares, so no write waits for an
// allocation. The metadata service's latest grant limits the width.

const (
	// MaxWidth is the most segments that large writes are spread over.
	MaxWidth = 16
	// NarrowAfter is the time without a large write after which all open segments but one are sealed.
	NarrowAfter = 10 * time.Second
	// syncBytesPerSegment makes automatic flushes rarer as the width grows, because each flush syncs all
	// devices.
	syncBytesPerSegment = 8 << 20
)

// Widening holds the sizes by which a writer widens, in bytes. Zero selects the defaults; the
// simulation, whose volumes are tiny, sets both.
type Widening struct {
	// Large is the minimum size of a large write. The round-robin moves to the next segment after k times
	// this size.
	Large int64
	// Step is the amount of large writes for which another segment is added.
	Step int64
}

var defaultWidening = Widening{Large: layout.MaxUnit, Step: 32 << 20}

// wide is the state of a burst of large writes.
type wide struct {
	allowed  int           // the width that the latest grant allows
	bytes    int64         // the total size of the large writes in this burst
	latest   time.Duration // when the last of them was submitted
	turn     *segment      // the current segment of the round-robin; may be nil
	turnUsed int64         // payload bytes placed in turn since it became current
}

// Width returns how many segments large writes should be spread over now.
func (c *Core) Width() int {
	return int(max(1, min(1+c.wide.bytes/c.cfg.Widening.Step, int64(c.wide.allowed), MaxWidth)))
}

// noteWrite counts a submitted write towards the width, and reports whether it is large.
func (c *Core) noteWrite(now time.Duration, bytes int64) (large bool) {
	if bytes < c.cfg.Widening.Large {
		return false
	}
	c.endIdleBurst(now)
	c.wide.bytes += bytes
	c.wide.latest = now
	return true
}

// endIdleBurst returns to one segment if there was no large write for NarrowAfter.
func (c *Core) endIdleBurst(now time.Duration) {
	if now >= c.wide.latest+NarrowAfter {
		former := c.Width()
		c.wide = wide{allowed: c.wide.allowed}
		c.narrowFrom(former)
	}
}

// allowWidth applies the limit that came with a grant.
func (c *Core) allowWidth(allowed int) {
	former := c.Width()
	c.wide.allowed = allowed
	c.narrowFrom(former)
}

// narrowFrom closes the oldest segments if the width has fallen, which returns their unused space.
func (c *Core) narrowFrom(former int) {
	for c.Width() < former && c.openForWrites() > c.Width() {
		c.close(c.oldestForWrites(), full)
	}
}

// forWide returns the segment for a wide writer's next stripe, or nil if it has no preference.
func (c *Core) forWide(now time.Duration) *segment {
	if !c.pending.At(0).large { // Small writes stay together, so that their flushes reach few devices.
		if c.openForWrites() > 0 && c.takes(c.oldestForWrites()) {
			return c.oldestForWrites()
		}
		return nil
	}
	w := &c.wide
	if s := w.turn; s != nil && s.state == open && c.takes(s) && w.turnUsed < int64(s.pub.Geometry.K)*c.cfg.Widening.Large {
		return s
	}
	// The last spares are kept for a failover, because displaced stripes cannot go to a segment that holds
	// higher seqs.
	if spares, _ := c.usableSpares(now); c.openForWrites() < c.Width() && spares > MinSpare && !c.awaitsReplacements() {
		c.widen(now, spares-MinSpare)
	}
	w.turn, w.turnUsed = c.nextInTurn(now), 0
	return w.turn
}

// awaitsReplacements reports whether the first spares that avoid a newly failed server have been requested.
func (c *Core) awaitsReplacements() bool {
	return len(c.allocations) > 0 && !c.hasReplacements()
}

// hasReplacements reports whether a spare was placed after the latest failure of a server.
func (c *Core) hasReplacements() bool {
	return slices.ContainsFunc(c.spares, func(s *segment) bool { return s.knownFailures == c.failures })
}

// replacementsNeeded returns how many spares a wide writer requests first after a server has failed. Only new
// segments can fill the gaps that the lost ones leave on the other devices. So it requests one for each lost
// segment, open or spare, and MinSpare more, because it never widens into the newest spares.
func (c *Core) replacementsNeeded(now time.Duration) int {
	if c.Width() == 1 || c.failures == 0 || c.hasReplacements() {
		return 0
	}
	usable, _ := c.usableSpares(now)
	for _, s := range c.open {
		if !s.cold && c.usable(now, s) {
			usable++
		}
	}
	lost := c.Width() + len(c.spares) - usable
	if lost <= 0 {
		return 0
	}
	return lost + MinSpare
}

// widen opens one of the oldest usable spares: the one that shares the fewest devices with the open
// segments. The metadata service places segments so that consecutive ones complement each other, but a
// failover leaves gaps in that order.
func (c *Core) widen(now time.Duration, choices int) {
	c.resetLoads()
	for _, s := range c.open {
		s.addLoad(s.pub.Geometry.DataMask() | s.pub.Geometry.ParityMask())
	}
	var best *segment
	for _, s := range c.spares {
		if choices == 0 || !c.usable(now, s) {
			continue
		}
		choices--
		if best == nil || s.load() < best.load() {
			best = s
		}
	}
	c.startUsing(best)
}

// nextInTurn returns the segment that has waited longest, among those whose busiest device has the least backlog and
// whose servers are not avoided. Some devices are in more open segments than others. A finer measure of
// load would keep choosing the same few segments, whose data shards are on too few devices for a fast
// reader.
func (c *Core) nextInTurn(now time.Duration) (next *segment) {
	c.resetLoads()
	for _, e := range c.flight {
		e.seg.addLoad(e.parts &^ e.stored)
	}
	for _, s := range c.open {
		if !c.takes(s) || !s.healthy(now) {
			continue
		}
		if next == nil || s.peakLoad() < next.peakLoad() || s.peakLoad() == next.peakLoad() && s.last < next.last {
			next = s
		}
	}
	return next
}

// resetLoads begins a comparison of open or spare segments.
func (c *Core) resetLoads() {
	for _, list := range [...][]*segment{c.open, c.spares} {
		for _, s := range list {
			for i := range s.shards {
				s.shards[i].device.load = 0
			}
		}
	}
}

// addLoad increments the load of the device of each given shard.
func (s *segment) addLoad(shards layout.Mask) {
	for i := range s.shards {
		if shards.Has(layout.ShardIndex(i)) {
			s.shards[i].device.load++
		}
	}
}

// load adds up the squares of the loads of a segment's devices, because the busiest one limits the writer.
func (s *segment) load() (sum int) {
	for i := range s.shards {
		load := s.shards[i].device.load
		sum += load * load
	}
	return sum
}

// peakLoad returns the load of a segment's busiest device.
func (s *segment) peakLoad() (peak int) {
	for i := range s.shards {
		peak = max(peak, s.shards[i].device.load)
	}
	return peak
}

// noteCut counts a stripe towards the current round-robin segment's share.
func (c *Core) noteCut(s *segment, payload, stored int64) {
	if s == c.wide.turn && c.Width() > 1 {
		c.wide.turnUsed += payload
		c.consumed.Wide += stored
	}
}

// sparesToWiden returns how many spares the width needs beyond MinSpare, including one for its next step.
func (c *Core) sparesToWiden() int {
	if c.Width() == 1 {
		return 0
	}
	return max(0, c.Width()-c.openForWrites()) + 1
}

// openLimit bounds the open segments for client writes.
func (c *Core) openLimit() int { return max(MaxOpen, c.Width()) }
