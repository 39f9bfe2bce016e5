package mclock

import (
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
)

// Key identifies a flow.
type Key struct {
	Tenant layout.TenantID
	Class  layout.Class
	Job    qos.JobID // 0 for the tenant's own flow
}

const (
	// slack is how far the reservation tag (R in doc.go) may lag behind the clock for a flow that was busy
	// a moment ago. It makes up for late timers and for the gap between a reply and the next request.
	slack = 10 * time.Millisecond
	// burst is how far the limit tag (L) may lag. A load with a low queue depth moves from device to
	// device, and would otherwise lose each device's share of its limit between visits.
	burst = 250 * time.Millisecond
	// A flow that was idle for burstExpiry resumes without a burst.
	burstExpiry = time.Second
	// catchUp bounds how far back a flow may catch up on a reservation that could not be met.
	catchUp = 100 * time.Millisecond
	// A flow that was idle for debtExpiry resumes with its weight tag (P) at the current virtual time, even
	// if it had received more than its share.
	debtExpiry = 100 * time.Millisecond
	// maxCredit bounds a flow's credit: the device time that it missed while its queue was briefly empty,
	// and may catch up on. The credit pays for up to creditPart quarters of each request's cost.
	maxCredit  = 100 * time.Millisecond
	creditPart = 3
	// weightScale is the precision of P tags.
	weightScale = 256
)

// flow is the state of one tenant's work in one class, or of one job's part of it (see job.go).
type flow struct {
	key   Key
	pos   [heaps + 1]int // 1 + the index in each heap, or 0 if the flow is not in it
	queue list
	gate  list // writes that wait for admission; see gate.go

	params      qos.Params
	queuedBytes int64         // the total size of queue
	queuedCost  time.Duration // the total cost of queue, as estimated when each request arrived
	held        int64         // bytes of admitted writes that are not released yet

	reserve, limit tag
	paced          time.Duration // start tag under its class's ceiling
	p              int64         // virtual start tag
	credit         int64         // virtual time that the flow has missed in short gaps
	backlog        int           // queued requests, including those of its jobs
	running        int           // running requests, including those of its jobs
	idleSince      time.Duration // valid while running and backlog are both 0
	throttledFrom  time.Duration // when it began to wait for its limit, or -1 if it is not waiting
	throttledUntil time.Duration // it counts as throttled until then

	parent     *flow // nil unless this is a job's flow
	children   int   // the number of flows that have this one as their parent
	jobs       heap  // the children that have queued requests
	siblingTag int64 // the start tag of this flow's queue among its siblings
	servedTag  int64 // the siblingTag of the queue that was served last

	stat flowStat // includes its jobs
}

// tag is a pair of start tags, one for bytes and one for operations.
type tag struct{ bytes, ops time.Duration }

func (t tag) at() time.Duration { return max(t.bytes, t.ops) }

// raise advances a tag to floor if it is earlier.
func (t *tag) raise(floor time.Duration) {
	t.bytes, t.ops = max(t.bytes, floor), max(t.ops, floor)
}

// advance moves a tag forward by the time that n bytes and ops operations take at rate r.
func (t *tag) advance(r qos.Rate, n, ops int64) {
	if r.Bytes > 0 {
		t.bytes += perSecond(n, r.Bytes)
	}
	if r.Ops > 0 {
		t.ops += perSecond(ops, r.Ops)
	}
}

// rescaled converts a tag to a new rate. It preserves the tag's distance from the time `from`, measured in
// bytes and operations.
func (t tag) rescaled(from time.Duration, old, now qos.Rate) tag {
	unit := func(at time.Duration, old, now int64) time.Duration {
		switch {
		case old == now:
			return at
		case old == 0, now == 0:
			return from
		}
		ahead := float64(at-from) * float64(old) / float64(now)
		return from + time.Duration(min(max(ahead, -maxTagOffset), maxTagOffset))
	}
	return tag{unit(t.bytes, old.Bytes, now.Bytes), unit(t.ops, old.Ops, now.Ops)}
}

// maxTagOffset bounds how far a tag may be from the clock after a rate change.
const maxTagOffset = float64(time.Hour)

// perSecond returns how long n units take at a rate per second, rounded up.
func perSecond(n, rate int64) time.Duration {
	return time.Duration((n*int64(time.Second) + rate - 1) / rate)
}

func (r *Request) ops() int64 {
	if r.Part {
		return 0
	}
	return 1
}

// idle reports whether the flow has nothing queued and nothing running.
func (f *flow) idle() bool { return f.backlog == 0 && f.running == 0 }

// evictable reports whether dropping the flow would lose nothing but its statistics.
func (f *flow) evictable(now, reserveLag time.Duration) bool {
	return f.idle() && f.children == 0 && f.gate.n == 0 && f.held == 0 && now-f.idleSince > debtExpiry &&
		f.reserve.at() <= now-reserveLag && f.limit.at() <= now
}

// activate prepares the tags of a flow whose queue was empty. Idle time earns no credit beyond slack, burst and
// maxCredit.
func (f *flow) activate(now, reserveLag time.Duration, virtual int64) {
	floor := now
	if f.running > 0 || now-f.idleSince <= slack {
		floor = now - slack
	}
	f.reserve.raise(floor - reserveLag)
	if f.running == 0 && now-f.idleSince > burstExpiry {
		f.limit.raise(now)
		f.credit = 0
	} else if f.p > 0 { // a low-queue-depth load moves between devices, and would lose its share between visits
		f.credit = min(f.credit+max(0, virtual-f.p), int64(maxCredit)*weightScale/int64(f.params.Weight))
	}
	f.limit.raise(now - burst)
	if f.running == 0 && now-f.idleSince > debtExpiry {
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
