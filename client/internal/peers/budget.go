package peers

import (
	"time"

	"strake/client/internal/peers/lateness"
)

const (
	// The budget gains one extra request for every hedgeEvery normal ones. It starts at
	// newExtra and holds at most maxExtra. Replacing one unit takes k extra requests.
	hedgeEvery = 20
	newExtra   = 16
	maxExtra   = 32
	// It also gains one byte for every hedgeBytesEvery that are read, and holds at most maxExtraBytes.
	hedgeBytesEvery = 32
	maxExtraBytes   = 32 << 20
	// trialAfter is the minimum wait before a hedge beyond the budget.
	trialAfter      = 50 * time.Millisecond
	longestTrialGap = 2 * time.Second
)

// hedgeBudget limits the load that hedges add. Every hedge costs requests. The hedge of a large read also
// costs bytes. Otherwise a stream's small requests would pay for hedging its large ones. One hedge may
// overdraw either balance.
type hedgeBudget struct {
	requests int // the balance of extra requests, multiplied by hedgeEvery
	bytes    int
	trialAt  time.Time
	trialGap time.Duration
}

// earn counts a normal request.
func (b *hedgeBudget) earn(bytes int) {
	b.requests = min(b.requests+1, maxExtra*hedgeEvery)
	b.bytes = min(b.bytes+bytes/hedgeBytesEvery, maxExtraBytes)
}

// reserve pays for the first request of a hedge, if the budget allows one. Reads that become late together
// therefore cannot all spend the same balance.
func (b *hedgeBudget) reserve(bytes int) bool {
	if b.requests < hedgeEvery || bytes >= lateness.Large && b.bytes < 0 {
		return false
	}
	b.spend(1, bytes)
	return true
}

// trial occasionally allows a hedge although the budget is empty. A reader that waits for a dead server
// sends no normal requests, so its budget would never refill, and it would get no reply from another server
// to compare the dead one with. The interval between trials doubles until a hedge finishes before the
// request that it replaces.
func (b *hedgeBudget) trial(waited time.Duration, now time.Time) bool {
	if waited < trialAfter || now.Sub(b.trialAt) < b.trialGap {
		return false
	}
	b.trialAt, b.trialGap = now, min(max(2*b.trialGap, 2*trialAfter), longestTrialGap)
	return true
}

// spend pays for some requests of one size.
func (b *hedgeBudget) spend(requests, bytes int) {
	b.requests -= requests * hedgeEvery
	if bytes >= lateness.Large {
		b.bytes -= requests * bytes
	}
}
