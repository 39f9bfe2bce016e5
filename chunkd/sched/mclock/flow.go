package mclock

import (
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

// Key names a flow.
type Key struct {
	Tenant layout.TenantID
	Class  layout.Class
	Job    qos.JobID // 0: the tenant's flow
}

const (
	// slack is how far R tags may lag behind the clock for a flow that was busy a
	// moment ago. It makes up for late timers and for the gap between a reply and
	// the next request.
	slack = 10 * time.Millisecond
	// burst is how far L tags may lag. A shallow load moves from device to device, and would otherwise lose each
	// device's share of its limit between visits.
	burst = 250 * time.Millisecond
	// away: a flow idle for so long comes back without a burst.
	away = time.Second
	// catchUp is for how long a reservation that couldn't be met is made good.
	catchUp = 100 * time.Millisecond
	// forgiven: a flow idle for so long comes back without debts by weight.
	forgiven = 100 * time.Millisecond
	// maxCredit bounds the device time that a flow may make up for after gaps in its queue, and creditPart is how
	// many quarters of each request's cost that credit pays.
	maxCredit  = 100 * time.Millisecond
	creditPart = 3
	// weightScale is the precision of P tags.
	weightScale = 256
)

// flow is the state of one tenant's work in one class, or of one job's part of it (see job.go).
type flow struct {
	key   Key
	pos   [heaps + 1]int // 1 + index in the heap; 0: not in it
	queue list
	gate  list

	params      Params
	queuedBytes int64         // of queue
	queuedCost  time.Duration // of queue, as it was known when each came
	held        int64         // bytes admitted through the gate and not released

	reserve, limit tag
	paced          time.Duration // start tag under its class's ceiling
	p              int64         // virtual start tag
	credit         int64         // virtual time that it has missed in short gaps
	backlog        int           // queued requests, with those of its jobs
	running        int           // likewise
	idleSince      time.Duration // while running and backlog are both 0
	throttledFrom  time.Duration // since when it waits for its limit; -1: it does not
	heldUntil      time.Duration // it counts as throttled until then

	parent   *flow // nil unless this is a job's flow
	children int   // flows that have this one as their parent
	jobs     heap  // those of them with queued requests
	turn     int64 // start tag of queue among its siblings
	turns    int64 // turn of the queue that was served last

	stat flowStat // includes its jobs
}

// tag is a start tag in each unit.
type tag struct{ bytes, ops time.Duration }

func (t tag) at() time.Duration { return max(t.bytes, t.ops) }

// raise lifts a tag that lags behind floor.
func (t *tag) raise(floor time.Duration) {
	t.bytes, t.ops = max(t.bytes, floor), max(t.ops, floor)
}

// advance moves a tag on by n bytes and ops operations at a rate.
func (t *tag) advance(r Rate, n, ops int64) {
	if r.Bytes > 0 {
		t.bytes += perSecond(n, r.Bytes)
	}
	if r.Ops > 0 {
		t.ops += perSecond(ops, r.Ops)
	}
}

// rescaled is a tag after a change of its rate: as many units ahead of a time or behind
// it as before, at the new rate.
func (t tag) rescaled(from time.Duration, old, now Rate) tag {
	unit := func(at time.Duration, old, now int64) time.Duration {
		switch {
		case old == now:
			return at
		case old == 0, now == 0:
			return from
		}
		ahead := float64(at-from) * float64(old) / float64(now)
		return from + time.Duration(min(max(ahead, -longest), longest))
	}
	return tag{unit(t.bytes, old.Bytes, now.Bytes), unit(t.ops, old.Ops, now.Ops)}
}

// longest bounds how far a tag lies from the clock after a change.
const longest = float64(time.Hour)

// perSecond is how long n units take at a rate, rounded up.
func perSecond(n, rate int64) time.Duration {
	return time.Duration((n*int64(time.Second) + rate - 1) / rate)
}

func (r *Request) ops() int64 {
	if r.Part {
		return 0
	}
	return 1
}

// idle tells whether the flow has nothing queued and nothing running.
func (f *flow) idle() bool { return f.backlog == 0 && f.running == 0 }

// forgettable tells whether dropping the flow loses nothing but its statistics.
func (f *flow) forgettable(now, behind time.Duration) bool {
	return f.idle() && f.children == 0 && f.gate.n == 0 && f.held == 0 && now-f.idleSince > forgiven &&
		f.reserve.at() <= now-behind && f.limit.at() <= now
}

// activate prepares the tags of a flow whose queue was empty. Time that it was
// idle gives no credit beyond slack, burst and maxCredit.
func (f *flow) activate(now, behind time.Duration, virtual int64) {
	floor := now
	if f.running > 0 || now-f.idleSince <= slack {
		floor = now - slack
	}
	f.reserve.raise(floor - behind)
	if f.running == 0 && now-f.idleSince > away {
		f.limit.raise(now)
		f.credit = 0
	} else if f.p > 0 { // a shallow load moves from device to device, and would lose its turns between visits
		f.credit = min(f.credit+max(0, virtual-f.p), int64(maxCredit)*weightScale/int64(f.params.Weight))
	}
	f.limit.raise(now - burst)
	if f.running == 0 && now-f.idleSince > forgiven {
		f.p = virtual
	}
	f.p = max(f.p, virtual)
}

// charge moves the tags past a request that is dispatched.
func (f *flow) charge(now time.Duration, r *Request, reserved bool, cost int64) {
	if reserved {
		f.reserve.advance(f.params.Reservation, int64(r.Bytes), r.ops())
	}
	f.chargeLimit(now, r)
	cost = cost * weightScale / int64(f.params.Weight)
	paid := min(f.credit, cost*creditPart/4)
	f.p, f.credit = f.p+cost-paid, f.credit-paid
}

func (f *flow) chargeLimit(now time.Duration, r *Request) {
	f.limit.raise(now - burst)
	f.limit.advance(f.params.Limit, int64(r.Bytes), r.ops())
}

// earliest returns the earliest dispatch time of a request at the end of the queue, given the flow's limit and
// no competing flows.
func (f *flow) earliest(now time.Duration) time.Duration {
	free := now + f.queuedCost
	if f.params.Limit.IsZero() {
		return free
	}
	at := f.limit
	at.advance(f.params.Limit, f.queuedBytes, int64(f.queue.n))
	return max(free, at.at())
}
