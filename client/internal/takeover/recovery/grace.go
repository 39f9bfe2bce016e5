package recovery

import "time"

const (
	// PollInterval is how often recovery checks whether it can continue without the missing replies.
	PollInterval = 100 * time.Millisecond
	// minGrace is the minimum time to wait for late replies once enough replies have arrived.
	minGrace = 500 * time.Millisecond
)

// Grace bounds the wait for late fence replies. A stalled server would delay every recovery by a whole call
// timeout, although up to m unresponsive shards of a segment do not affect the result
// (docs/internals/architecture.md#recovery). A reply can save copying the tail, so once enough replies have
// arrived, Grace waits for the rest for as long as those replies took, and for at least minGrace. Use one
// for each round of fences; the zero value is ready.
type Grace struct{ until time.Duration }

// Over reports whether to continue with the replies so far. since is the time since the fences were sent. It
// returns false while the replies do not allow a decision.
func (p *Grace) Over(since time.Duration, in Input) bool {
	if since < p.until {
		return false
	}
	if _, err := Decide(in); err != nil {
		p.until = 0
		return false
	}
	if p.until == 0 {
		p.until = since + max(minGrace, since)
		return false
	}
	return true
}
