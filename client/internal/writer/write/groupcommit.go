package write

import "time"

// minGroupWrites is how many writes must be acknowledged together to start a group commit.
const minGroupWrites = 8

// groupCommit batches the writes of concurrent callers that each flush after every write. When n writes are
// acknowledged together, their callers submit the next n within microseconds of each other. Cutting a
// stripe as soon as the first arrives would spend a round of syncs on that one write, while the others
// wait. So the next stripe is delayed until n writes have arrived, but by no more than half the last
// stripe's latency, and no more than CutAfter. The zero value does not wait.
type groupCommit struct {
	missing int           // writes still expected
	until   time.Duration // deadline, valid while missing > 0
}

// acked records how many writes were acknowledged together, and their stripe's latency.
func (c *groupCommit) acked(now time.Duration, writes int, took time.Duration) {
	if writes >= minGroupWrites {
		*c = groupCommit{missing: writes, until: now + min(took/2, CutAfter)}
	}
}

// submitted counts a new write.
func (c *groupCommit) submitted() { c.missing = max(0, c.missing-1) }

// shouldWait reports whether more writes are expected. After the deadline, it resets the count.
func (c *groupCommit) shouldWait(now time.Duration) bool {
	if now >= c.until {
		c.missing = 0
	}
	return c.missing > 0
}

// A flushHistory halves both its counts when their sum reaches historyWindow. It needs minFlushes flushes
// to detect a pattern.
const (
	historyWindow = 256
	minFlushes    = 4
)

// flushHistory counts recent writes and flushes, to predict whether a flush will follow the next write.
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

// flushesEach reports whether the application seems to flush after each write. Three flushes per five writes
// are enough, because concurrent callers write in a burst before they flush in a burst.
func (h *flushHistory) flushesEach() bool {
	return h.flushes >= minFlushes && 5*h.flushes >= 3*h.writes
}
