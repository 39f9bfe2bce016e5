package peers

import (
	"time"

	"strake/client/internal/session"
	"strake/internal/layout"
)

// MayHedge reports whether a late request may be hedged. If so, the caller passes the
// requests that it sends to Spend. If not, again says when to ask next.
func (p *Health) MayHedge(id layout.ServerID, bytes int, sentAt, now time.Time) (granted, fresh bool, again time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	since := sentAt
	if s.answered.After(since) {
		since = s.answered
	}
	unresponsive := now.Sub(since) + s.waited
	most := s.unresponsiveAfter(bytes)
	if unresponsive >= most {
		return true, p.markUnresponsive(s, since), 0
	}
	return p.grant(s, bytes), false, max(most-unresponsive, Tick)
}

// TimedOut records that a read reached its deadline while it waited for a request. Reads
// with short deadlines end before a request is late, so only several of them together
// reveal an unresponsive server.
func (p *Health) TimedOut(id layout.ServerID, bytes int, sentAt, now time.Time) (fresh bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	if !s.unansweredSince.After(s.answered) {
		s.unansweredSince = sentAt
		return false
	}
	return now.Sub(s.unansweredSince) >= s.unresponsiveAfter(bytes) && p.markUnresponsive(s, sentAt)
}

// unresponsiveAfter returns how long without a reply makes the server unresponsive.
func (s *serverHealth) unresponsiveAfter(bytes int) time.Duration {
	if usual := s.sizes[sizeClass(bytes)].P99(); usual > 0 {
		return min(max(MinUnresponsive, lateTimes*usual), maxUnresponsive)
	}
	return defaultUnresponsive
}

// markUnresponsive makes a server suspect, unless it already is. mu is held.
func (p *Health) markUnresponsive(s *serverHealth, since time.Time) (fresh bool) {
	if s.suspect {
		return false
	}
	s.suspect, s.unresponsive = true, since
	p.suspects.Add(1)
	return true
}

// MayRetry reports whether other shards may replace a request that its server refused for
// its deadline, or has queued. The caller passes the requests that it sends to Spend.
func (p *Health) MayRetry(id layout.ServerID, bytes int) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.grant(p.of(id), bytes)
}

// Spend charges extra requests of one size to the budget. The grant has paid for the first.
func (p *Health) Spend(requests, bytes int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.budget.spend(requests-1, bytes)
}

// grant lets the other servers take over one server's request, if they and the budget allow it. mu is held.
func (p *Health) grant(but *serverHealth, bytes int) bool {
	return !p.busy(but) && p.budget.reserve(bytes)
}

// busy reports whether the other servers are too busy for hedging. mu is held.
func (p *Health) busy(but *serverHealth) bool {
	var sum time.Duration
	n := time.Duration(0)
	for _, s := range p.servers {
		if s != but && !s.suspect {
			sum, n = sum+s.queue, n+1
		}
	}
	return n > 0 && sum/n > busyQueue
}

// LeastBusy returns the first of some shards whose server is not busy, or else the one with the shortest queue. Decoding would
// otherwise put the whole load of a lost device on each of the few that share most of its segments.
func (p *Health) LeastBusy(s *session.Segment, set layout.Mask) (best layout.ShardIndex) {
	p.mu.Lock()
	defer p.mu.Unlock()
	var shortest time.Duration
	for ; set != 0; set &= set - 1 {
		shard, _ := set.Nth(0)
		queue := max(p.of(s.Shards[shard].Server).queue, busyQueue)
		if shortest == 0 || queue < shortest {
			best, shortest = shard, queue
		}
	}
	return best
}
