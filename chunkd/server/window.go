package server

import (
	"time"

	"strake/chunkd/sched"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/frame"
)

// A ceiling lowers a class's mean rate, but its payloads still cross the network in bursts at the link's speed.
// So a class with a ceiling also gets a TCP window that fits this rate. See docs/internals/scale-out.md.

const (
	// windowValid is how long a connection uses a window before it asks the schedulers again.
	windowValid = 50 * time.Millisecond
	// minQueueDelay covers the time that busy hosts take to acknowledge a packet.
	minQueueDelay = time.Millisecond
)

// window is the limit on what a connection has in the network, in each direction.
type window struct {
	tcp network.ReceiveWindow
	// reads and writes are the limits in bytes, or 0. They were computed for class and tenant, and hold until expires.
	reads, writes uint32
	class         layout.Class
	tenant        layout.TenantID
	expires       time.Time
}

// limitWindow limits what the client can send. The reply carries the limit, so that the client can do the same for reads.
func (c *conn) limitWindow(r *request) {
	if r.Kind != frame.Read && r.Kind != frame.Append {
		return
	}
	w := &c.window
	if r.Class != w.class || r.Tenant != w.tenant || r.received.After(w.expires) {
		w.class, w.tenant, w.expires = r.Class, r.Tenant, r.received.Add(windowValid)
		w.reads, w.writes = c.windowFor(r.tag(false, 0)), c.windowFor(r.tag(true, 0))
	}
	w.tcp.Limit(w.writes, r.Payload)
	r.reply.Window = w.reads
}

// windowFor returns the window that carries all that the server's devices allow a tag's flow, or 0 if that has no ceiling.
func (c *conn) windowFor(tag sched.Tag) uint32 {
	var rate int64
	for _, d := range c.srv.devices.all {
		if q, ok := d.Sched.(*sched.QoS); ok {
			rate += q.SlowedRate(tag)
		}
	}
	if rate == 0 {
		return 0
	}
	return c.window.tcp.SizeFor(rate, c.srv.queueDelay())
}

// queueDelay returns how long a queue a slowed class may build in the network: half of the strictest enforced objective.
func (s *Server) queueDelay() time.Duration {
	var strictest time.Duration
	for i := range s.slos {
		goal := s.slos[i].goal.Load()
		if goal != nil && goal.Enforce && (strictest == 0 || goal.P99 < strictest) {
			strictest = goal.P99
		}
	}
	return max(strictest/2, minQueueDelay)
}
