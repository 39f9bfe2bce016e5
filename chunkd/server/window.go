package server

import (
	"time"

	"strake/chunkd/sched"
	"strake/proto/frame"
)

// limitWindow limits the bytes that the client can have in flight. The reply carries the limit, so that the
// client can restrict its own receive window for reads.
func (c *conn) limitWindow(r *request) {
	if r.Kind == frame.Read || r.Kind == frame.Append {
		c.window.Limit(r.received, r.tag(false, r.Payload), &r.reply)
	}
}

// windowLimits implements protect.Limits.
type windowLimits struct{ srv *Server }

func (l windowLimits) SlowedRate(tag sched.Tag) (ceiling, reserved int64) {
	for _, d := range l.srv.devices.all {
		if q, ok := d.Sched.(*sched.QoS); ok {
			c, r := q.SlowedRate(tag)
			ceiling, reserved = ceiling+c, reserved+r
		}
	}
	return ceiling, reserved
}

func (l windowLimits) StrictestObjective() (strictest time.Duration) {
	for i := range l.srv.slos {
		goal := l.srv.slos[i].goal.Load()
		if goal != nil && goal.Enforce && (strictest == 0 || goal.P99 < strictest) {
			strictest = goal.P99
		}
	}
	return strictest
}
