package mclock

import "time"

const (
	firstWidth = 16
	// maxLatencyFactor is the factor by which a request may exceed its unloaded latency, whatever the
	// target. Consider a device that serves one request at a time for s, and replies l later. It takes
	// (s+l)/s requests in flight to keep it busy. With twice as many, each takes 2(s+l), or twice the
	// unloaded latency. So this factor always keeps the device busy, with at most twice the requests it
	// needs.
	maxLatencyFactor = 2
	// slackTargets is how far a request may exceed its unloaded latency while a class has a target, in
	// multiples of that target. It matters for long pieces: one keeps the device busy, and a second would
	// double the wait of a small read.
	slackTargets = 1
	// roundMin is the minimum number of completions between adjustments of the width.
	roundMin = 8
	// A saturated device is probed every probeEvery: probeRequests requests run one at a time to measure its
	// unloaded latency. The interval is probeEveryWithTarget while a class has a target, because that class
	// suffers for as long as the unloaded latency is overestimated.
	probeEvery           = 10 * time.Second
	probeEveryWithTarget = time.Second
	probeRequests        = 8
	// inUse is how long after its last request a class's target still counts.
	inUse = 10 * time.Second
)

// width adapts the number of requests in flight at the device, once per round of completions. It shrinks by a
// quarter if most requests were slower than allowed. It grows by one if requests are waiting, and most would have
// stayed within the allowed latency with one more in flight.
type width struct {
	least, most int
	now         int
	peak        int // the most requests in flight at once in this round
	// These count the completions of this round: all of them, those slower than allowed, and those that would have
	// been fast enough with one more request in flight.
	seen, slow, withHeadroom int
	wanted                   bool // requests have waited for the device in this round
	probe                    int  // the number of requests that must still run alone
	probed                   time.Duration
	lone                     *Request // the request that has had the device to itself so far, if any
}

// allows returns how many requests may be in flight at the device.
func (w *width) allows() int {
	if w.probe > 0 {
		return 1
	}
	return w.now
}

// saturated records that requests are waiting because the device already has the maximum number in flight.
func (w *width) saturated(now time.Duration, hasTarget bool) {
	w.wanted = true
	if since := now - w.probed; since >= probeEvery || hasTarget && since >= probeEveryWithTarget {
		w.probed, w.probe = now, probeRequests
	}
}

// began records a dispatch. n is the number of requests in flight, including r.
func (w *width) began(r *Request, n int) {
	w.peak = max(w.peak, n)
	w.lone = nil
	if n == 1 {
		w.lone = r
	}
}

// allowed returns how long a request may take: the target, or the latency of a busy device if that is longer.
// hasTarget says whether the target comes from a class.
func (l *latency) allowed(target time.Duration, hasTarget bool) time.Duration {
	busy := maxLatencyFactor * l.unloaded
	if hasTarget {
		busy = min(busy, l.unloaded+slackTargets*target)
	}
	return max(target, busy)
}

// skipped records a completion that yields no measurement. It still counts towards the end of a probe.
func (w *width) skipped() { w.probe = max(0, w.probe-1) }

// done compares a completed request with its allowed latency, and adjusts the width at the end of a round.
func (w *width) done(r *Request, took, allowed time.Duration, lat *latency) {
	if w.lone == r {
		w.lone = nil
		lat.observeUnloaded(took)
	}
	if w.probe > 0 {
		w.probe--
		return
	}
	w.seen++
	if took > allowed {
		w.slow++
	} else if took+r.cost <= allowed {
		w.withHeadroom++
	}
	if w.seen < max(roundMin, w.now) {
		return
	}
	switch {
	case w.slow*2 > w.seen:
		w.now = max(w.least, min(w.now, w.peak)*3/4)
	case w.withHeadroom*2 > w.seen && w.wanted:
		w.now = min(w.most, w.now+1)
	}
	w.seen, w.slow, w.withHeadroom, w.peak, w.wanted = 0, 0, 0, 0, false
}
