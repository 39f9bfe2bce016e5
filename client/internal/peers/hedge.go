package peers

import (
	"time"

	"strake/internal/layout"
)

// hedge asks whether other shards may be asked beside a request that is late; what
// is sent then is told to spend. If they may not, again is when to ask next. fresh
// tells that the server became suspect by this: it is to be probed.
func (p *Health) MayHedge(id layout.ServerID, bytes int, sentAt, now time.Time) (granted, fresh bool, again time.Duration) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	since := sentAt
	if s.answered.After(since) {
		since = s.answered
	}
	silent := now.Sub(since) + s.waited
	most := s.silentAfter(bytes)
	if silent >= most {
		return true, p.silence(s, since), 0
	}
	return p.affords(s), false, max(most-silent, Tick)
}

// missed notes that a read ran out of time while it waited for a request. Reads with short
// deadlines never wait until one is late: only together do they tell a silent server.
// fresh is as of hedge.
func (p *Health) TimedOut(id layout.ServerID, bytes int, sentAt, now time.Time) (fresh bool) {
	p.mu.Lock()
	defer p.mu.Unlock()
	s := p.of(id)
	if !s.owes.After(s.answered) {
		s.owes = sentAt
		return false
	}
	return now.Sub(s.owes) >= s.silentAfter(bytes) && p.silence(s, sentAt)
}

// silentAfter is after how long without an answer to a request a server is silent.
func (s *serverHealth) silentAfter(bytes int) time.Duration {
	if usual := s.kinds[kindOf(bytes)].P99(); usual > 0 {
		return min(max(MinUnresponsive, lateTimes*usual), maxSilent)
	}
	return newSilent
}

// silence makes a server suspect for its silence, unless it is suspect already. mu is held.
func (p *Health) silence(s *serverHealth, since time.Time) (fresh bool) {
	if s.suspect {
		return false
	}
	s.suspect, s.silent = true, since
	p.suspects.Add(1)
	return true
}

// retry asks whether other shards may be asked in place of one whose server won't
// answer in time; what is sent then is told to spend.
func (p *Health) MayRetry(id layout.ServerID) bool {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.affords(p.of(id))
}

// spend takes extra requests out of the budget.
func (p *Health) Spend(requests int) {
	p.mu.Lock()
	defer p.mu.Unlock()
	p.budget -= requests * hedgePart
}

// affords tells whether servers but one may be asked for what that one should give.
// mu is held.
func (p *Health) affords(but *serverHealth) bool { return p.budget >= hedgePart && !p.busy(but) }

// busy tells whether the servers but one are too busy to be asked twice. mu is held.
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
