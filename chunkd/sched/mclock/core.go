package mclock

import (
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
)

// MaxQuantum and MinQuantum bound Quantum. The exception is writes while no class with a latency target is in use.
// They may have MaxWrite bytes, a whole unit, which saves three of every four dispatches and system calls.
const (
	MaxQuantum = 256 << 10
	MinQuantum = 16 << 10
	MaxWrite   = 1 << 20
)

const (
	// At least 1/floorShare of the device's time is shared by weight, whatever is reserved.
	floorShare = 20
	// extraWidth is how many requests of classes with a latency target may run beyond the width; see urgent.
	extraWidth = 4
	// retargetEvery is how often the target and quanta are recomputed while they derive from a class's
	// target, so that the core notices when the class becomes idle.
	retargetEvery = 100 * time.Millisecond
	// rebaseAt keeps weight tags from overflowing.
	rebaseAt = 1 << 60
)

// Core schedules one device. The package documentation explains each flow's three start tags: R for its
// reservation, L for its limit and P for its weight.
type Core struct {
	opts      Options
	classes   [256]class
	overrides map[Key]qos.Params // the parameters of flows that override their class's

	flows        map[Key]*flow
	order        []*flow // all flows, in order of creation
	heaps        [heaps]heap
	virtual      int64         // the P tag of the request last served by weight
	reserveLag   time.Duration // how far R tags lag behind wall time; see updateReserveLag
	reservedTime time.Duration // device time spent on reservations while other flows waited; see floorShare

	running, waiting int
	extra            int           // the running requests that are beyond the width
	stuckSince       time.Duration // when the requests within the width start to count as stuck; see stuckFrom
	progressAt       time.Duration // the last completion, or the start of the busy period; valid while running > 0
	width            width
	costs            costs
	latencies        [2][sizes]latency
	direct           [sizes]latency // the latencies of maintenance reads
	bundles          [sizes]latency // the latencies of bundles of scattered reads
	contention       contention
	target           time.Duration // the smallest latency target of the classes in use
	hasTarget        bool          // whether a class in use has a target
	retargetedAt     time.Duration // when target and hasTarget were computed
	quanta           [2]int        // the quanta for reads and for writes
	slowedUntil      time.Duration // see WritesSlowed

	stat coreStat
	// These errors are allocated once, because an overloaded device returns them often.
	late, full, tooMany *errs.Error
}

type class struct {
	params       qos.Params
	ceiling      int64         // see SetCeiling
	writeCeiling int64         // see SetWriteCeiling
	used         bool          // whether the class was ever used
	lastUsed     time.Duration // valid if used is set
}

// New returns a core. Options that are zero take their defaults.
func New(opts Options) *Core {
	c := &Core{opts: opts.orDefaults(), overrides: map[Key]qos.Params{}, flows: map[Key]*flow{}, target: bulkTarget, quanta: [2]int{MaxQuantum, MaxWrite}}
	for i := range c.classes {
		c.classes[i].params = qos.Defaults(layout.Class(i))
	}
	for i := range c.heaps {
		c.heaps[i].which = i
	}
	c.width = width{least: c.opts.MinWidth, most: c.opts.MaxWidth, probed: -probeEvery}
	c.width.now = min(max(firstWidth, c.opts.MinWidth), c.opts.MaxWidth)
	c.costs = newCosts(initialCost)
	c.late = errs.New(errs.Deadline, "", "the device can't serve this before its deadline")
	c.full = errs.New(errs.Overloaded, "", "too many requests of this tenant and class wait for the device").WithHint("back off and try again")
	c.tooMany = errs.New(errs.Overloaded, "", "more tenants and classes use the device than it keeps apart").WithHint("back off and try again")
	return c
}

// Enqueue queues a request, which Next returns when it is to be dispatched. It fails with Deadline, Overloaded
// (the flow's or the device's queue is full) or InvalidArgument.
func (c *Core) Enqueue(now time.Duration, r *Request) error {
	f, err := c.accept(now, r)
	if err != nil {
		return err
	}
	root := f.root()
	if f.queue.n >= c.opts.FlowDepth || root != f && root.backlog >= jobDepths*c.opts.FlowDepth || c.waiting >= c.opts.Depth {
		root.stat.refused++
		return c.full
	}
	if lat := c.latency(r); r.Deadline != 0 && f.earliest(now)+lat.average > r.Deadline {
		c.refuseLate(now, r, f, lat)
		return c.late
	}
	r.state, r.flow, r.arrived, r.Late = queued, f, now, false
	r.cost = c.costs.ofRequest(r)
	if f.queue.n == 0 {
		f.siblingTag = max(f.siblingTag, root.servedTag)
	}
	for g := f; g != nil; g = g.parent {
		if g.backlog == 0 {
			g.activate(now, c.reserveLag, c.virtual)
		}
		g.backlog++
	}
	f.queue.push(r)
	f.queuedBytes, f.queuedCost = f.queuedBytes+int64(r.Bytes), f.queuedCost+r.cost
	c.waiting++
	if f.queue.n == 1 {
		c.place(now, f)
	}
	return nil
}

// dequeue takes a request out of its flow's queue.
func (c *Core) dequeue(f *flow, r *Request) {
	f.queue.remove(r)
	f.queuedBytes, f.queuedCost = f.queuedBytes-int64(r.Bytes), f.queuedCost-r.cost
	for g := f; g != nil; g = g.parent {
		g.backlog--
	}
	c.waiting--
}

// accept checks a request and finds its flow.
func (c *Core) accept(now time.Duration, r *Request) (*flow, error) {
	if r.state != idle {
		return nil, errs.New(errs.Internal, "", "a request was handed in twice")
	}
	if r.Bytes < 0 || r.Bytes > MaxBytesOfRequest {
		return nil, errs.New(errs.InvalidArgument, "", "a request of %d bytes, want 0 to %d", r.Bytes, MaxBytesOfRequest)
	}
	f := c.flowOf(now, r.Key())
	if f == nil {
		return nil, c.tooMany
	}
	if !r.Service {
		c.use(now, r.Class)
	}
	return f, nil
}

// use notes that a class is in use.
func (c *Core) use(now time.Duration, class layout.Class) {
	cl := &c.classes[class]
	fresh := !cl.used || now-cl.lastUsed > inUse
	cl.used, cl.lastUsed = true, now
	if fresh {
		c.retarget(now)
	}
}

// refuseLate counts a refusal. If the estimated device time alone caused it, the estimate decays, so that one
// stall cannot cause refusals for ever.
func (c *Core) refuseLate(now time.Duration, r *Request, f *flow, lat *latency) {
	f.root().stat.late++
	if now+lat.average > r.Deadline {
		lat.average -= lat.average / 8
	}
}

// dispatch charges a request and counts it as running. f is the flow that was picked: the
// request's own, or its parent.
func (c *Core) dispatch(now time.Duration, f *flow, r *Request, reserved bool) {
	r.cost = c.costs.ofRequest(r)
	c.noteSlowed(now, f.root(), r)
	if reserved {
		if r.transfers() {
			f.root().stat.reserved++
		}
		if f, _ := c.heaps[byWeight].top(); f != nil {
			c.reservedTime += r.cost
		}
	} else {
		c.pace(now, f, r)
		served := f.p
		if least, p := c.heaps[byWeight].top(); least != nil {
			served = min(served, p) // an urgent flow runs early, but must not advance virtual time
		}
		c.virtual = max(c.virtual, served)
		c.reservedTime = max(0, c.reservedTime-(floorShare-1)*r.cost)
	}
	if f.parent != nil {
		f.chargeJob(now, r)
	} else {
		cost := c.costs.charged(r)
		f.charge(now, r, reserved, cost)
		f.chargeSibling(r.flow, cost)
	}
	if f.p > rebaseAt {
		c.rebase()
	}
	r.state, r.dispatched = running, now
	if c.running == 0 {
		c.progressAt = now
	}
	for g := r.flow; g != nil; g = g.parent {
		g.running++
	}
	c.running++
	c.width.began(r, c.running)
	if r.transfers() {
		f.root().stat.queue.add(r.Queued())
	}
}

// place puts a flow into the heaps that it belongs to.
func (c *Core) place(now time.Duration, f *flow) {
	if f.parent != nil {
		c.placeJob(f)
		f = f.parent
	}
	f.throttled(now, false)
	if f.backlog == 0 {
		for i := range c.heaps {
			c.heaps[i].drop(f)
		}
		return
	}
	c.placeReserved(f)
	if at := f.eligibleAt(); at > now {
		c.heaps[byWeight].drop(f)
		c.heaps[byUrgency].drop(f)
		c.heaps[byLimit].set(f, int64(at))
		f.throttled(now, true)
		if at > f.paced {
			f.stat.limitWaits++
		}
		return
	}
	c.heaps[byLimit].drop(f)
	if f.pos[byWeight] == 0 {
		f.p = max(f.p, c.virtual) // time spent throttled gives no credit either
	}
	c.heaps[byWeight].set(f, f.p)
	if c.classes[f.key.Class].params.Target > 0 {
		c.heaps[byUrgency].set(f, f.p)
	} else {
		c.heaps[byUrgency].drop(f)
	}
}

// placeReserved keeps a flow in the reservation heap while it has both a reservation and a backlog.
func (c *Core) placeReserved(f *flow) {
	if f.backlog == 0 || f.params.Reservation.IsZero() {
		c.heaps[byReserve].drop(f)
	} else {
		c.heaps[byReserve].set(f, int64(f.reserve.at()))
	}
}

// Done completes a running request. took is how long it ran.
func (c *Core) Done(now time.Duration, r *Request, took time.Duration) {
	for f := c.ended(now, r); f != nil; f = f.parent {
		f.stat.done(r, took)
	}
	if r.transfers() {
		c.measure(now, r, took)
	} else {
		c.width.skipped()
		c.costs.skipInterval(now)
	}
	if c.hasTarget && now-c.retargetedAt >= retargetEvery {
		c.retarget(now)
	}
}

// measure updates the device model from a transfer. A list of headers must not count: it would look like a
// very fast long read.
func (c *Core) measure(now time.Duration, r *Request, took time.Duration) {
	lat := c.latency(r)
	lat.observe(took)
	if r.Upkeep {
		c.recordMaintenance(now, r, took)
	}
	c.width.done(r, took, lat.allowed(c.target, c.hasTarget), lat)
	c.retryLargerSize(now, r, lat)
	missedTarget := lat.unloaded > c.pieceTarget(r.Bytes) && r.Bytes == c.quanta[kindOf(r.Write)] && r.Bytes > MinQuantum
	if c.hasTarget && (missedTarget || lat.seen == 1) {
		c.retarget(now)
	}
	if c.costs.done(now, c.width.now, r) {
		c.stat.samples, c.stat.sampledAt = c.stat.samples+1, now
		c.retarget(now)
	}
}

// Return ends a request that was dispatched but did not run. Its flow gets no refund.
func (c *Core) Return(now time.Duration, r *Request) { c.ended(now, r) }

func (c *Core) ended(now time.Duration, r *Request) *flow {
	f := r.flow
	r.state, r.flow = idle, nil
	for g := f; g != nil; g = g.parent {
		g.running--
	}
	c.running, c.progressAt = c.running-1, now
	if r.extra {
		c.extra--
		c.stuckSince = min(c.stuckSince, c.stuckFrom(now))
	} else {
		c.stuckSince = c.stuckFrom(now)
	}
	c.noteIdle(now, f)
	return f
}

// Cancel removes a request that is queued or waiting for admission. It returns false if the request is neither.
func (c *Core) Cancel(now time.Duration, r *Request) bool {
	f := r.flow
	switch r.state {
	case queued:
		c.dequeue(f, r)
		c.place(now, f)
	case gated:
		f.gate.remove(r)
	default:
		return false
	}
	r.state, r.flow = idle, nil
	c.noteIdle(now, f)
	return true
}

// noteIdle records the time at which a flow, and its parent, became idle.
func (c *Core) noteIdle(now time.Duration, f *flow) {
	for ; f != nil && f.idle(); f = f.parent {
		f.idleSince = now
	}
}

// noteSaturation records whether the device is saturated, once nothing more can be dispatched.
func (c *Core) noteSaturation(now time.Duration, saturated bool) {
	c.costs.setSaturated(now, saturated)
	if saturated {
		c.width.saturated(now, c.hasTarget)
	}
}

// latency returns the latency statistics for requests of r's kind and size.
func (c *Core) latency(r *Request) *latency {
	if r.Reads > 1 {
		return &c.bundles[sizeOf(max(r.Bytes, r.Reads*bundledReadBytes))]
	}
	return &c.latencies[kindOf(r.Write)][sizeOf(r.Bytes)]
}

// rebase shifts all P tags down together.
func (c *Core) rebase() {
	for _, f := range c.order {
		f.p = max(0, f.p-c.virtual)
	}
	for _, which := range []int{byWeight, byUrgency} { // the order is preserved, since no key is below virtual
		for i := range c.heaps[which].items {
			c.heaps[which].items[i].key -= c.virtual
		}
	}
	c.virtual = 0
}
