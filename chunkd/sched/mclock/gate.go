package mclock

import "time"

// Each flow has a gate that bounds its buffered write payloads. The payload of a write is read from its socket
// only after the write is admitted. Until then it stays in the peer's memory rather than this server's. The gate
// is per flow rather than per class, so that one tenant's writers cannot block another's.

// Admit admits a write's payload, or makes the write wait at the gate. In that case ok is false, and Admitted
// returns the request later. The errors are those of Enqueue. An admitted request is idle again, and its bytes are
// held until Release.
func (c *Core) Admit(now time.Duration, r *Request) (ok bool, err error) {
	f, err := c.accept(now, r)
	if err != nil {
		return false, err
	}
	switch {
	case r.Deadline != 0 && now > r.Deadline:
		f.root().stat.late++
		return false, c.late
	case f.gate.n == 0 && c.passes(f, r.Bytes):
		f.held += int64(r.Bytes)
		return true, nil
	case f.gate.n >= c.opts.FlowDepth:
		f.root().stat.refused++
		return false, c.full
	}
	r.state, r.flow, r.arrived, r.Late = gated, f, now, false
	f.gate.push(r)
	f.root().stat.gated++
	return false, nil
}

// passes reports whether a payload of the given size fits through the gate.
func (c *Core) passes(f *flow, bytes int) bool {
	most := c.opts.GateBytes
	if f.parent != nil {
		most /= jobGates
	}
	return f.held == 0 || f.held+int64(bytes) <= most
}

// Passes reports whether Admit would admit a write immediately.
func (c *Core) Passes(k Key, bytes int) bool {
	f := c.flows[k]
	return f == nil || f.gate.n == 0 && c.passes(f, bytes)
}

// Release frees the bytes of an admitted write, whether it was stored or not. Call Admitted afterwards.
func (c *Core) Release(k Key, bytes int) {
	if f := c.flows[k]; f != nil {
		f.held = max(0, f.held-int64(bytes))
	}
}

// Admitted removes and returns the first request at a flow's gate if it now fits, and otherwise returns nil. The
// request is idle again, and its bytes are held.
func (c *Core) Admitted(now time.Duration, k Key) *Request {
	f := c.flows[k]
	if f == nil || f.gate.n == 0 || !c.passes(f, f.gate.first.Bytes) {
		return nil
	}
	r := f.gate.first
	f.gate.remove(r)
	f.held += int64(r.Bytes)
	f.root().stat.gateTime += now - r.arrived
	r.state, r.flow = idle, nil
	return r
}
