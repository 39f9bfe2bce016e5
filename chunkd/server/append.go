package server

import (
	"context"
	"time"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// append stores one unit. It does so inline if the unit is small, the connection's append queue is empty,
// and the device is fast and has a free dispatch slot. Otherwise it uses that queue. The sync of a durable
// append is never inline.
func (c *conn) append(r *request) error {
	if err := c.allowed(r); err != nil {
		return c.refuseAppend(r, err)
	}
	if err := c.assign(r); err != nil {
		return err
	}
	body, err := c.admit(r)
	if err != nil {
		return c.refuseAppend(r, err)
	}
	slow := r.Payload > smallAppend || c.appends.active() || r.dev.writes.estimate(r.Payload) > inlineWrite || !r.canDispatch(true, r.Payload)
	inPlace := !slow && len(c.in.buffered()) >= r.Payload
	if !inPlace {
		if err := c.takeMemory(r); err != nil {
			return c.refuseAppend(r, err)
		}
	}
	r.unit.Ref, r.unit.Epoch, r.unit.Header, r.unit.Digest = body.Shard, r.Epoch, body.Header, r.Digest
	r.unit.Flow = uint64(c.flow.Tenant)<<8 | uint64(c.flow.Class)
	if slow {
		r.header = append(r.header[:0], body.Header...)
		r.unit.Header = r.header
	}
	if err := c.payload(r, inPlace); err != nil {
		c.release(r)
		return err
	}
	if slow {
		return c.enqueue()
	}
	switch err := c.store(r); {
	case err != nil:
		return c.refuse(r, err)
	case r.Flags&frame.Durable != 0:
		return c.spawn((*conn).serveSync)
	}
	return c.answer(r, nil)
}

// refuseAppend refuses an append whose payload has not been read.
func (c *conn) refuseAppend(r *request, why error) error {
	c.release(r)
	if err := c.in.skip(r.Payload); err != nil {
		return err
	}
	return c.refuse(r, why)
}

// store appends the unit under the device's scheduler, and records the shard and incarnation for serveSync.
func (c *conn) store(r *request) error {
	var err error
	if r.Payload > r.dev.Sched.Quantum(true) {
		r.unit.Turns = r.pieceSched.begin(c, r)
		err = r.dev.Store.Append(r.unit)
		r.pieceSched.end()
	} else {
		err = r.schedule(c.srv.ctx, r.tag(true, r.Payload), r.storeWork)
	}
	if err == nil {
		r.reply.Generation = r.unit.Ref.Generation
		r.shards = append(r.shards[:0], r.unit.Ref)
		r.incarnation = r.dev.Store.Incarnation()
	}
	r.unit = store.Append{}
	c.release(r)
	return err
}

// release frees an append's scheduler admission, payload buffer and memory budget.
func (c *conn) release(r *request) {
	if r.admitted {
		r.admitted = false
		r.dev.Sched.Release(r.tag(true, r.Payload))
	}
	c.srv.pool.put(r.held)
	r.held = nil
	r.memory.Release()
}

// storeUnit appends the unit to the store. It runs in a dispatch slot.
func (r *request) storeUnit() {
	from := r.started()
	r.err = r.dev.Store.Append(r.unit)
	r.dev.writes.observe(r.Payload, r.ended(from))
}

// admit validates an append and waits for the scheduler to admit it, before the payload is read.
func (c *conn) admit(r *request) (frame.AppendBody, error) {
	body, err := frame.DecodeAppend(r.meta)
	if err != nil {
		return body, err
	}
	if r.dev, err = c.srv.devices.find(body.Shard); err != nil {
		return body, err
	}
	err = c.enter(r)
	r.admitted = err == nil
	return body, err
}

// enter waits for the scheduler to admit an append, after flushing pending replies. It waits at most
// Limits.Gate, because the peer's kernel drops a connection that accepts no data for 5 s. A client that is
// refused sends the payload again.
func (c *conn) enter(r *request) error {
	tag := r.tag(true, r.Payload)
	if r.dev.Sched.TryAdmit(tag) {
		return nil
	}
	if err := c.flush(&c.out); err != nil {
		return err
	}
	if gateDeadline := time.Now().Add(c.srv.limits.Gate); tag.Deadline.IsZero() || gateDeadline.Before(tag.Deadline) {
		tag.Deadline = gateDeadline
	}
	err := r.dev.Sched.Admit(c.srv.ctx, tag)
	if errs.KindOf(err) == errs.Deadline && r.late() == nil {
		err = tooManyQueued()
	}
	return errs.Wrap(err, "%v", r.Kind)
}

// takeMemory gets the memory for an append's payload. Like enter, it waits at most Limits.Gate.
func (c *conn) takeMemory(r *request) (err error) {
	if err := c.flush(&c.out); err != nil {
		return err
	}
	claim, admitted := c.claim(r, r.Payload), false
	r.memory, admitted = r.dev.memory.Try(claim)
	if admitted {
		return nil
	}
	ctx, cancel := context.WithTimeout(c.srv.ctx, c.srv.limits.Gate)
	defer cancel()
	r.memory, err = r.dev.memory.Wait(ctx, claim)
	if err == context.DeadlineExceeded {
		err = tooManyQueued()
	}
	return errs.Wrap(err, "%v", r.Kind)
}

func tooManyQueued() error {
	return errs.New(errs.Overloaded, "", "too many requests of this tenant and class are queued for the device").WithHint("back off and try again")
}

// payload receives the unit. Unless it is used in place in the input buffer, it is read into a pooled
// buffer, which the request holds until the store has the unit.
func (c *conn) payload(r *request, inPlace bool) error {
	n := r.Payload
	if inPlace {
		r.unit.Payload = c.in.buffered()[:n]
		c.in.consume(n)
		return nil
	}
	r.held = c.srv.pool.get(n)
	r.unit.Payload, r.sums, r.hashes = r.held.bytes[:n], r.sums[:0], r.hashes[:0]
	if err := c.in.readFull(r.unit.Payload, r.sumWork); err != nil {
		return err
	}
	r.unit.Sums, r.unit.Hashes = r.sums, r.hashes
	return nil
}

// checksumBlocks checksums the newly completed blocks of p, the payload received so far. It runs after each
// socket read, while the blocks are in the CPU cache. After another MiB of payload they would have been
// evicted.
func (r *request) checksumBlocks(p []byte) {
	for at := len(r.sums) * layout.BlockSize; at+layout.BlockSize <= len(p); at += layout.BlockSize {
		block := p[at : at+layout.BlockSize]
		r.hashes = append(r.hashes, blocksum.Hash(block))
		r.sums = append(r.sums, stripe.BlockCRC(block))
	}
}
