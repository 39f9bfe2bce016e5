package server

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/qos"
	"strake/proto/frame"
	"strake/proto/linkprobe"
)

// dispatch serves one request. A returned error closes the connection; a refused request gets an error reply.
func (c *conn) dispatch(r *request) error {
	switch r.Kind {
	case frame.Hello:
		return c.hello(r)
	case frame.Append:
		return c.append(r)
	}
	if r.Kind == frame.Ping && r.Meta > 0 {
		return c.echo(r)
	}
	if err := c.allowed(r); err != nil {
		return c.refuse(r, err)
	}
	if err := c.assign(r); err != nil {
		return err
	}
	switch r.Kind {
	case frame.Read:
		return c.read(r)
	case frame.Sync:
		return c.sync(r)
	case frame.List:
		return c.list(r)
	}
	r.restrained(c.srv.devices.restraint(r))
	return c.answer(r, nil) // Ping
}

// allowed refuses a request that its token does not allow, that is late, or that has an unknown
// flag. It sets the request's tenant and job, and the connection's window, so it comes before any use of the scheduler.
func (c *conn) allowed(r *request) error {
	if more := r.Flags &^ frame.KnownFlags; more != 0 {
		return errs.New(errs.Version, r.Kind.String(), "flags %#x are not known here", more).
			WithHint("upgrade the chunk server, or use the older program")
	}
	var err error
	if r.grant, err = c.access.Check(&r.Request, r.named, r.meta, r.received); err != nil {
		return errs.Wrap(err, "%v", r.Kind)
	}
	r.Job = c.srv.reservedJob(r, c.job)
	if r.isService() && r.Class == layout.ClassInference {
		r.Job = qos.ServiceJob
	}
	c.limitWindow(r)
	return r.late()
}

// hello verifies the cell and the block token, and returns the token's handle, which later requests on the
// connection present.
func (c *conn) hello(r *request) error {
	body := frame.HelloReply{Server: c.srv.id}
	first := !c.access.Greeted()
	h, err := frame.DecodeHello(r.meta)
	switch {
	case err != nil:
	case h.Cell != c.srv.cell:
		err = errs.New(errs.WrongCell, "hello", "this server belongs to cell %x, the request to cell %x", c.srv.cell, h.Cell).
			WithHint("check the addresses given to --cell")
	default:
		if first {
			c.job, c.window.ClientLimits = h.Job, r.LimitsWindow
		}
		c.entry.Successor = c.entry.Successor || r.Successor
		body.Handle, err = c.access.Hello(h.Token)
	}
	if err != nil {
		return c.refuse(r, err)
	}
	network.Admit(c.nc)
	if err := c.assignByHello(r); err != nil {
		return err
	}
	if first {
		return c.answerFirstHello(r, body.AppendTo(nil))
	}
	return c.answer(r, body.AppendTo(nil))
}

// echo returns the padding of a ping with which another server probes the link. It is not counted as a request.
func (c *conn) echo(r *request) error {
	network.Admit(c.nc)
	if err := c.room(frame.HeaderLen + len(r.meta)); err != nil {
		return err
	}
	linkprobe.Sign(r.meta, c.srv.cell, c.srv.id)
	c.out.add(&r.reply, r.meta, nil)
	return nil
}

// answer adds a reply without payload to the connection's batch.
func (c *conn) answer(r *request, meta []byte) error {
	if err := c.room(frame.HeaderLen + len(meta)); err != nil {
		return err
	}
	r.served()
	c.recordOutcome(r, nil)
	c.out.add(&r.reply, meta, nil)
	return nil
}

// refuse adds an error reply to the connection's batch.
func (c *conn) refuse(r *request, err error) error {
	if err := c.room(errorLen); err != nil {
		return err
	}
	r.served()
	c.recordOutcome(r, err)
	c.out.addError(&r.reply, err)
	return nil
}

// room flushes the connection's batch unless n more bytes fit.
func (c *conn) room(n int) error {
	if c.out.fits(n) {
		return nil
	}
	return c.flush(&c.out)
}

// spawn runs the current request on a goroutine of its own.
func (c *conn) spawn(run func(c *conn, r *request, out *batch)) error {
	r, err := c.handOver()
	if err == nil {
		c.runAsync(r, run)
	}
	return err
}

// handOver acquires a request slot and detaches the current request, which it replaces with a fresh one. If
// all slots are taken, it flushes the pending replies and then waits.
func (c *conn) handOver() (*request, error) {
	select {
	case c.slots <- struct{}{}:
	default:
		if err := c.flush(&c.out); err != nil {
			return nil, err
		}
		c.slots <- struct{}{}
	}
	r := c.current
	r.meta = nil
	c.current = c.srv.getRequest()
	return r, nil
}

// runAsync calls complete on a new goroutine. r must hold a request slot.
func (c *conn) runAsync(r *request, run func(c *conn, r *request, out *batch)) {
	c.jobs.Go(func() { c.complete(r, run) })
}

// complete serves a request that has a slot, writes its reply and frees the slot.
func (c *conn) complete(r *request, run func(c *conn, r *request, out *batch)) {
	out := c.srv.getBatch()
	run(c, r, out)
	c.flush(out)
	c.srv.putBatch(out)
	c.srv.putRequest(r)
	<-c.slots
}

// finish records a request's outcome and adds its reply to out.
func (c *conn) finish(r *request, out *batch, meta []byte, err error) {
	r.served()
	c.recordOutcome(r, err)
	if err != nil {
		out.addError(&r.reply, err)
		return
	}
	out.add(&r.reply, meta, nil)
}
