package server

import (
	"cmp"
	"time"

	"strake/chunkd/server/admission"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// refusalLogInterval is the least time between two log lines about refused connections.
const refusalLogInterval = time.Minute

func (r *request) flow() admission.Flow {
	return admission.Flow{Class: r.Class, Tenant: cmp.Or(r.Tenant, layout.DefaultTenantID)}
}

// claim describes a request's need for the given bytes of its device's memory.
func (c *conn) claim(r *request, bytes int) admission.Claim {
	return admission.Claim{Line: admission.Line{Flow: r.flow(), Job: r.Job, Kind: r.Kind}, Connection: c.number, Bytes: bytes}
}

// leaveDevice marks the read as served by the device, so that the next read of its admission.Line can enter
// the scheduler.
func (r *request) leaveDevice() {
	r.contended = r.memory.Served()
	r.reply.Crowded = r.reply.Crowded || r.contended
}

// isContended reports whether a flow's reads are slow only because many of its connections compete for
// admission. The reply to a ping then reports the flow as throttled. That stops clients of every release
// from hedging, which would multiply the load.
func (ds *devices) isContended(flow admission.Flow) (waits bool) {
	for _, d := range ds.all {
		crowded, stalled := d.memory.Progress(flow)
		if stalled {
			return false
		}
		waits = waits || crowded
	}
	return waits
}

// assign counts the connection towards a request's flow. If the server has no room for it, assign
// returns an error, and the connection must end.
func (c *conn) assign(r *request) error {
	c.entry.Used(r.received)
	r.reply.Crowded = c.srv.table.Crowded()
	flow := c.countedFlow(r)
	if flow == c.flow {
		return nil
	}
	c.flow = flow
	dropped, idle := c.srv.table.Assign(&c.entry, flow, r.received)
	if dropped == nil {
		return nil
	}
	if !idle {
		c.srv.countRefusal()
	}
	if dropped != &c.entry {
		dropped.Close()
		return nil
	}
	return errs.New(errs.Unavailable, "", "the server has too many connections; its limit is %d", c.srv.limits.Connections).
		WithHint(connectionsHint)
}

// countedFlow returns the flow towards which the connection counts from this request on. Clients of every class send
// lists and probes in the inference class. Connections that carry nothing else count as a class of their
// own. Otherwise a large number of clients would make inference the largest flow, and the largest flow's
// connections are the ones that get refused.
func (c *conn) countedFlow(r *request) admission.Flow {
	flow := r.flow()
	switch {
	case r.Kind == frame.Hello:
	case !r.isService() || r.Class != layout.ClassInference:
		c.hasWorked = true
	case c.hasWorked:
		return c.flow
	default:
		flow.Class = layout.ClassDefault
	}
	return flow
}

const connectionsHint = "let the programs of a node share an agent, or raise the chunk server's open-file limit and --memory"

// assignByHello refuses a connection before it is used, if the server has no room for another connection of
// the flow that its hello names. The client then learns the reason, and backs off.
func (c *conn) assignByHello(r *request) error {
	if r.Tenant == 0 {
		return nil
	}
	r.Tenant = cmp.Or(c.access.Peer.Tenant, r.Tenant)
	refusal := c.assign(r)
	if refusal != nil {
		_ = c.refuse(r, refusal) // The connection ends either way.
		_ = c.flush(&c.out)
	}
	return refusal
}

// countRefusal records that a connection was refused, or evicted while in use, because of the connection limit.
func (s *Server) countRefusal() {
	refused, now := s.Counters.Refused.Add(1), time.Now().UnixNano()
	logged := s.refusalLogged.Load()
	if time.Duration(now-logged) >= refusalLogInterval && s.refusalLogged.CompareAndSwap(logged, now) {
		s.log.Warn("too many connections: refusing those of the class and tenant that have the most",
			"limit", s.limits.Connections, "refused", refused, "hint", connectionsHint)
	}
}
