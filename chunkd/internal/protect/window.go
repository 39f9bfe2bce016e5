package protect

import (
	"sync/atomic"
	"time"

	"strake/chunkd/sched"
	"strake/internal/layout"
	"strake/internal/network"
)

// A ceiling lowers a class's mean rate, but its payloads still cross the network in bursts at the link's speed.
// So a class with a ceiling also gets a TCP window that fits this rate. See docs/internals/scale-out.md.

const (
	// WindowValid is how long a connection uses a window before it asks the schedulers again.
	WindowValid = 50 * time.Millisecond
	// minQueueDelay covers the time that busy hosts take to acknowledge a packet.
	minQueueDelay = time.Millisecond
)

// Limits is what a window depends on in a server.
type Limits interface {
	// SlowedRate returns a flow's ceiling and its reservations, summed over the devices. Both are 0 if it has no ceiling.
	SlowedRate(sched.Tag) (ceiling, reserved int64)
	// StrictestObjective returns the shortest latency that is enforced.
	StrictestObjective() time.Duration
}

// Window limits what a connection has in the network, in each direction. Set TCP, Limits and Counter before its first use.
// One goroutine calls Limit at a time.
type Window struct {
	TCP     network.ReceiveWindow
	Limits  Limits
	Counter *Counter

	// reads and writes are the limits in bytes, or 0. They were computed for class and tenant, and hold until expires.
	reads, writes uint32
	class         layout.Class
	tenant        layout.TenantID
	expires       time.Time

	// carried counts the bytes from since on, and peak is the most that the connection has carried in a second.
	carried atomic.Int64
	since   time.Time
	peak    int64
}

// Carried counts the bytes of a finished request. Any goroutine may call it.
func (w *Window) Carried(n int) { w.carried.Add(int64(n)) }

// Limit limits what the client can send, before a request's payload of tag.Bytes is received. It returns the windows
// of both directions. The client applies that for reads.
func (w *Window) Limit(now time.Time, tag sched.Tag) (reads, writes uint32) {
	if tag.Class != w.class || tag.Tenant != w.tenant || now.After(w.expires) {
		w.class, w.tenant, w.expires = tag.Class, tag.Tenant, now.Add(WindowValid)
		w.measure(now)
		w.reads, w.writes = w.size(now, tag, false), w.size(now, tag, true)
	}
	w.TCP.Limit(w.writes, tag.Bytes)
	return w.reads, w.writes
}

// measure updates the peak. The current second counts before it is over, so that a fast connection soon has its window.
func (w *Window) measure(now time.Time) {
	bytes, seconds := w.carried.Load(), now.Sub(w.since).Seconds()
	w.peak = max(w.peak, int64(float64(bytes)/max(seconds, 1)))
	if seconds >= 1 {
		w.carried.Add(-bytes)
		w.since = now
	}
}

// size returns the window for a flow, or 0 if it has no ceiling. It covers the round trip at the rate that the devices allow,
// and a queue of half the objective. A ceiling can be far above what a full link carries, so the queue is then sized by the peak.
func (w *Window) size(now time.Time, tag sched.Tag, write bool) uint32 {
	tag.Write = write
	ceiling, reserved := w.Limits.SlowedRate(tag)
	if ceiling == 0 {
		return 0
	}
	queueRate := ceiling
	if w.Counter.LinkMayBeFull(now) {
		queueRate = min(ceiling, max(w.peak, firstAllowance))
	}
	delay := max(w.Limits.StrictestObjective()/2, minQueueDelay)
	return w.TCP.SizeFor(ceiling+reserved, int64(float64(queueRate+reserved)*delay.Seconds()))
}
