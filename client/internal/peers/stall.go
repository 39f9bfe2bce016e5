package peers

import (
	"time"

	"strake/client/internal/session"
)

// A stalled network or an overloaded machine silences many servers at once. A decode then waits for the same
// servers as the read that it replaces, and all of them arrive together when the stall ends. So the rule is:
//
//	A large read is not hedged while more of its segment's servers are unresponsive than parity can replace.
//
// A short stripe leaves some of those servers out, so its decode may still succeed. The wait therefore ends after maxPause.

// Stalled reports whether a read of some bytes from a segment should go on waiting without a hedge.
func (p *Health) Stalled(segment *session.Segment, bytes int, waited time.Duration) bool {
	if bytes < largeRead || waited >= maxPause {
		return false
	}
	p.mu.Lock()
	defer p.mu.Unlock()
	unresponsive := 0
	for _, shard := range segment.Shards {
		if s := p.servers[shard.Server]; s != nil && s.suspect && !s.slow {
			unresponsive++
		}
	}
	return unresponsive > int(segment.Geometry.M)
}
