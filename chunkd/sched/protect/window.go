package protect

import (
	"math"
	"sync/atomic"
	"time"

	"strake/chunkd/sched"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/frame"
)

// A ceiling lowers a class's mean rate, but its payloads still cross the network in bursts at the link's speed.
// So a class with a ceiling also gets a TCP window that fits this rate. Where the receiver's kernel cannot
// limit a window safely, the sender paces its packets instead.

const (
	// WindowValid is how long a connection uses a window before it asks the schedulers again.
	WindowValid = 50 * time.Millisecond
	// minQueueDelay covers the time that busy hosts take to acknowledge a packet.
	minQueueDelay = time.Millisecond
	// paceGain keeps the pacing rate above the ceiling, because the server raises its own rate limit (see
	// allowance) only while the scheduler is what throttles the requests.
	paceGain = 1.25
)

// Limits provides the server's values from which a window is computed.
type Limits interface {
	// SlowedRate returns a flow's ceiling and its reservations, summed over the devices. Both are 0 if it has no ceiling.
	SlowedRate(sched.Tag) (ceiling, reserved int64)
	// StrictestObjective returns the shortest latency that is enforced.
	StrictestObjective() time.Duration
}

// Window limits a connection's bytes in flight, in each direction. Set the exported fields before its first
// use. One goroutine calls Limit at a time.
type Window struct {
	TCP     network.ReceiveWindow
	Pacer   network.Pacer
	Limits  Limits
	Counter *Counter
	// ClientLimits says that the client can limit its window safely. That depends on its kernel.
	ClientLimits bool

	// reads and writes were computed for class and tenant, and hold until expires.
	reads, writes bound
	class         layout.Class
	tenant        layout.TenantID
	expires       time.Time

	// carried counts the bytes transferred after the time in since. peak is the most bytes that the
	// connection has transferred in one second.
	carried atomic.Int64
	since   time.Time
	peak    int64
}

// bound limits one direction, by a window in bytes or else by a pacing rate in KiB a second. The zero value
// is no limit.
type bound struct{ window, pace uint32 }

// Carried counts the bytes of a finished request. Any goroutine may call it.
func (w *Window) Carried(n int) { w.carried.Add(int64(n)) }

// Limit applies the limits that the server enforces, before a request's payload of tag.Bytes is received.
// It puts the limits that the client must enforce into the reply.
func (w *Window) Limit(now time.Time, tag sched.Tag, reply *frame.Reply) {
	if tag.Class != w.class || tag.Tenant != w.tenant || now.After(w.expires) {
		w.class, w.tenant, w.expires = tag.Class, tag.Tenant, now.Add(WindowValid)
		w.measure(now)
		w.reads, w.writes = w.size(now, tag, false), w.size(now, tag, true)
	}
	reply.Slowed = w.reads != bound{}
	if w.ClientLimits {
		reply.Window = w.reads.window
	} else {
		w.Pacer.Pace(w.reads.pace)
	}
	if w.TCP.CanLimit() {
		w.TCP.Limit(w.writes.window, tag.Bytes)
	} else {
		reply.Pace = w.writes.pace
	}
}

// measure updates the peak. The current second counts before it is over, so that a fast connection's window
// grows quickly.
func (w *Window) measure(now time.Time) {
	bytes, seconds := w.carried.Load(), now.Sub(w.since).Seconds()
	w.peak = max(w.peak, int64(float64(bytes)/max(seconds, 1)))
	if seconds >= 1 {
		w.carried.Add(-bytes)
		w.since = now
	}
}

// size returns the bound for a flow. Its window covers the round trip at the rate that the devices allow,
// plus a queueing delay of half the objective. A ceiling can be far above the throughput of a saturated
// link. If the link may be saturated, the queue is therefore sized from the connection's peak rate.
func (w *Window) size(now time.Time, tag sched.Tag, write bool) bound {
	tag.Write = write
	ceiling, reserved := w.Limits.SlowedRate(tag)
	if ceiling == 0 {
		return bound{}
	}
	queueRate := ceiling
	if w.Counter.LinkMayBeFull(now) {
		queueRate = min(ceiling, max(w.peak, firstAllowance))
	}
	delay := max(w.Limits.StrictestObjective()/2, minQueueDelay)
	return bound{
		window: w.TCP.SizeFor(ceiling+reserved, int64(float64(queueRate+reserved)*delay.Seconds())),
		pace:   uint32(min(paceGain*float64(ceiling+reserved)/1024, math.MaxUint32)),
	}
}
