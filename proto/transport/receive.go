package transport

import (
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/network"
	"strake/internal/poison"
	"strake/proto/frame"
)

const (
	// readBuffer is the buffer for headers and small replies, in bytes.
	readBuffer = 32 << 10
	// If the mean size of the expected payloads is at least largeReply, a read takes only a few bytes of the next
	// reply into the buffer, because buffered payload has to be copied.
	largeReply = 32 << 10
	// readAhead is the number of those bytes: enough for a header and the block sums of 1 MiB.
	readAhead = 4 << 10
)

// buffers are shared by all connections, so that an idle one holds none.
var buffers = sync.Pool{New: func() any { b := make([]byte, readBuffer); return &b }}

// receiver is the reading half of a connection. All fields except mu belong to the goroutine that currently
// reads replies (see duty). It accesses a call's buffers only under mu.
type receiver struct {
	mu     sync.Mutex // held across one non-blocking readv; Cancel may remove a call between two of them
	pooled *[]byte    // the pool's buffer, nil while there is none
	buf    []byte     // buf[lo:hi] is unread; nil while idle
	lo, hi int
	pieces [][]byte // scratch
	marker network.Marker
	window network.ReceiveWindow
	pacer  network.Pacer

	// These fields describe the payload being read. flight is nil between frames. left counts the unread bytes,
	// and piece and at locate the destination of the next one. A canceled call's bytes are discarded.
	flight          *flight
	reply           frame.Reply
	left, piece, at int
	discard         bool // the reply is an error, so its payload is not kept
	need            int  // the number of unread bytes that fill is waiting for
	// waitingSince is when the wait for more of the payload began, which may outlast errWoken.
	waitingSince time.Time

	err error
}

// read is the connection's own goroutine. It reads while it has the duty, and fails all calls once the connection
// has ended.
func (c *conn) read() {
	defer close(c.reader)
	for {
		c.await()
		if err := c.readFrame(); err != nil && err != errWoken {
			c.fail(connectionLost(c.addr, err))
			break
		}
	}
	c.recv.release()
	c.route.closed()
	c.failAllCalls()
}

// readFrame reads one reply and completes its call. After errWoken, the next call resumes where it stopped, on any
// goroutine.
func (c *conn) readFrame() error {
	r := &c.recv
	if r.flight == nil {
		if err := c.readHead(); err != nil {
			return err
		}
	}
	if err := c.readPayload(); err != nil {
		return err
	}
	f := r.flight
	r.flight = nil
	poison.Handoff()
	c.finish(f, &r.reply)
	return nil
}

// readHead reads a reply up to its payload.
func (c *conn) readHead() error {
	r := &c.recv
	if err := c.fill(frame.HeaderLen); err != nil {
		return err
	}
	reply, err := frame.DecodeReply(r.buf[r.lo:r.hi])
	if err != nil {
		return err
	}
	if err := c.fill(frame.HeaderLen + reply.Meta); err != nil {
		return err
	}
	header := r.buf[r.lo : r.lo+frame.HeaderLen]
	meta := r.buf[r.lo+frame.HeaderLen : r.lo+frame.HeaderLen+reply.Meta]
	if err := frame.Verify(header, meta); err != nil {
		return err
	}
	r.marker.Mark(reply.DSCP)
	if reply.Kind == frame.Read {
		r.window.Limit(reply.Window, reply.Payload)
	}
	if reply.Kind == frame.Read || reply.Kind == frame.Append {
		r.pacer.Pace(reply.Pace)
		c.crowded.Store(reply.Crowded)
	}
	if reply.Quick {
		c.yield.Ask()
	}
	f, err := c.match(&reply)
	if err != nil {
		return err
	}
	r.reply = reply
	if err := c.begin(f, &r.reply, meta); err != nil {
		return err
	}
	r.lo += frame.HeaderLen + reply.Meta
	return nil
}

// match finds the flight (the connection's state for one call) that a reply answers.
func (c *conn) match(reply *frame.Reply) (*flight, error) {
	c.mu.Lock()
	f := c.table.get(reply.ID)
	c.mu.Unlock()
	if f == nil {
		return nil, errs.New(errs.Corrupt, "match reply", "no call has id %#x", reply.ID)
	}
	if f.state.Load() == sent {
		return f, nil
	}
	// The server answered before the request was wholly sent, or just before
	// the writer counted it as sent.
	c.send.mu.Lock()
	defer c.send.mu.Unlock()
	switch state := f.state.Load(); {
	case state == waiting || state == sending && f.done == 0:
		return nil, errs.New(errs.Corrupt, "match reply", "call %#x was answered before it was sent", reply.ID)
	case state == sending && !f.own:
		f.keepRest()
	}
	return f, nil
}

// begin sets the reply's fields and prepares for its payload.
func (c *conn) begin(f *flight, reply *frame.Reply, meta []byte) error {
	r := &c.recv
	r.mu.Lock()
	defer r.mu.Unlock()
	r.flight, r.left, r.piece, r.at = f, reply.Payload, 0, 0
	r.discard = reply.Status != errs.OK
	call := f.call
	if call == nil {
		return nil
	}
	if reply.Kind != call.Request.Kind {
		return errs.New(errs.Corrupt, "match reply", "a reply to %v answers %v", reply.Kind, call.Request.Kind)
	}
	// A list's length is not known beforehand: it may be less than there is room for.
	if !r.discard && reply.Payload != f.in && (reply.Kind != frame.List || reply.Payload > f.in) {
		return errs.New(errs.Corrupt, "match reply", "%v returned %d bytes, requested %d", reply.Kind, reply.Payload, f.in)
	}
	c.route.observe(&call.Request, reply.DSCP)
	call.Reply = *reply
	call.ReplyMeta = append(call.ReplyMeta[:0], meta...)
	return nil
}

// finish ends a call whose reply is complete.
func (c *conn) finish(f *flight, reply *frame.Reply) {
	c.mu.Lock()
	c.late.replied(f.start, reply.Objective)
	call := c.take(f)
	c.mu.Unlock()
	c.counters.calls.Add(1)
	if call == nil {
		return
	}
	if reply.Status != errs.OK {
		call.Err = errs.Wrap(frame.DecodeError(reply.Status, call.ReplyMeta), "%v at %s", reply.Kind, c.addr)
	}
	c.end(call)
}

// take removes a flight from the table and returns its call, which the reader is about to complete. It returns nil
// if the call was canceled. mu is held.
func (c *conn) take(f *flight) *Call {
	call := f.call
	f.call = nil
	c.removeFlight(f)
	if call != nil {
		c.running = f.id
	}
	return call
}

// end runs Done for a call that take returned.
func (c *conn) end(call *Call) {
	call.Done(call)
	c.mu.Lock()
	c.running = 0
	c.ended.Broadcast()
	c.mu.Unlock()
}

// failAllCalls fails every call. The reader runs it last, when nothing more can be submitted or written. It
// takes the calls one by one, so that a Done may cancel others.
func (c *conn) failAllCalls() {
	c.send.mu.Lock()
	c.mu.Lock()
	c.queue, c.send.batch = nil, nil
	n, err := len(c.table.slots), c.err
	c.mu.Unlock()
	c.send.mu.Unlock()
	for i := range n {
		var call *Call
		c.mu.Lock()
		if f := c.table.slots[i].flight; f != nil {
			call = c.take(f)
		}
		c.mu.Unlock()
		if call != nil {
			call.Err = err
			c.end(call)
		}
	}
}
