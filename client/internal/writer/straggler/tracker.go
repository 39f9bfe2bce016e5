package straggler

import (
	"slices"
	"time"

	"strake/internal/layout"
)

const (
	// A reply is slow if it takes slowTimes the median of all servers' replies.
	slowTimes = 4
	// Its server then rests for restTimes that reply's time, and at most for longestRest.
	restTimes   = 20
	longestRest = 10 * time.Second
	// Most is how many servers can be stragglers. If more are slow, the client or the network is.
	Most = 2
	// medianStep is the part of itself by which the estimate of the median moves towards each sample.
	medianStep = 16
)

// Tracker follows the replies to large appends. The zero value is ready.
type Tracker struct {
	median time.Duration
	slow   []straggler
	// stalledAt is when too many servers were slow. Requests from before then say nothing about theirs.
	stalledAt time.Duration
}

type straggler struct {
	server       layout.ServerID
	since, until time.Duration // of its rest
}

// Replied records the reply to a request, and reports whether the writer should leave its server. Until
// beganAt, the request has waited behind the writer's earlier ones. That is not held against the server:
// the writer's backlog always gathers at whichever has the most shards.
func (t *Tracker) Replied(now time.Duration, server layout.ServerID, sentAt, beganAt time.Duration) (leave bool) {
	took := now - beganAt
	isSlow := t.median > 0 && took > slowTimes*t.median
	t.addSample(now - sentAt)
	known := slices.IndexFunc(t.slow, func(s straggler) bool { return s.server == server })
	switch {
	case sentAt < t.stalledAt || known >= 0 && sentAt < t.slow[known].since:
	case known >= 0:
		t.slow = slices.Delete(t.slow, known, known+1)
		return isSlow
	case isSlow && len(t.slow) == Most:
		t.slow, t.stalledAt = nil, now
	case isSlow:
		t.slow = append(t.slow, straggler{server, now, now + min(restTimes*took, longestRest)})
	}
	return false
}

func (t *Tracker) addSample(took time.Duration) {
	step := t.median/medianStep + 1
	if t.median == 0 {
		step = took
	}
	t.median = min(max(took, t.median-step), t.median+step)
}

// Rests reports whether a server should get no large write now.
func (t *Tracker) Rests(now time.Duration, server layout.ServerID) bool {
	return slices.ContainsFunc(t.slow, func(s straggler) bool { return s.server == server && now < s.until })
}
