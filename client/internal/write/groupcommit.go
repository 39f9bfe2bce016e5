package write

import "time"

// crowdLeast is how many writes, acknowledged together, make a crowd.
const minGroupWrites = 8

// crowd is group commit for callers who each flush their writes. Those who were answered
// together come back together, within microseconds; a stripe that is cut for the first of
// them costs a round of syncs for one write, and has all others wait for it. So the next
// cut waits until as many writes have come as were answered, but no longer than half of
// what their stripe took, nor than CutAfter. The zero value awaits nobody.
type groupCommit struct {
	missing int
	until   time.Duration // while missing is not 0
}

// left notes that so many writes were acknowledged, whose stripe took so long.
func (c *groupCommit) acked(now time.Duration, writes int, took time.Duration) {
	if writes >= minGroupWrites {
		*c = groupCommit{missing: writes, until: now + min(took/2, CutAfter)}
	}
}

// came counts a write.
func (c *groupCommit) submitted() { c.missing = max(0, c.missing-1) }

// awaited tells whether more are about to come; those who are too late are forgotten.
func (c *groupCommit) shouldWait(now time.Duration) bool {
	if now >= c.until {
		c.missing = 0
	}
	return c.missing > 0
}

// How many writes and flushes a habit looks back on, and how many flushes make one.
const (
	historyWindow = 256
	minFlushes    = 4
)

// habit tells whether the volume's writer flushes each of its writes. It counts
// recent writes and flushes; older ones count half, and half again.
type flushHistory struct{ writes, flushes uint16 }

func (h *flushHistory) wrote() {
	h.writes++
	h.age()
}

func (h *flushHistory) flushed() {
	h.flushes++
	h.age()
}

func (h *flushHistory) age() {
	if h.writes+h.flushes >= historyWindow {
		h.writes, h.flushes = h.writes/2, h.flushes/2
	}
}

// flushesEach: the flushes are at least three for five writes. Many writers at
// once write in a bunch before they flush in a bunch, so it is not one for one.
func (h *flushHistory) flushesEach() bool {
	return h.flushes >= minFlushes && 5*h.flushes >= 3*h.writes
}
