package transport

import (
	"sync"

	"strake/internal/errs"
)

// maxInlineWrites bounds how many system calls a submitter makes on behalf of other callers before a
// goroutine of the connection takes over.
const maxInlineWrites = 8

// sender is the writing half of a connection.
//
// A caller that submits while no write is in progress becomes the writer and writes from its
// own goroutine, so a single call needs no goroutine switch. Other callers queue their calls, and the writer
// sends them together in one system call. When the socket is full, or after maxInlineWrites system calls on behalf
// of others, the writer hands over to a goroutine that waits for room and ends when the queue is empty.
type sender struct {
	mu     sync.Mutex // held across one non-blocking writev; Cancel may remove a frame between two of them
	batch  []*flight  // frames being written, in order; guarded by mu
	pieces [][]byte   // scratch; guarded by mu
	writes int        // system calls made by the current writer
	state  sendState  // the result of the current writer's last attempt
	err    error      // the error, if state is sendFailed
}

type sendState uint8

const (
	sendIdle    sendState = iota // nothing is left to write, and this goroutine is no longer the writer
	sendMore                     // some bytes were written
	sendBlocked                  // no room
	sendFailed
)

// write is run by the goroutine that has set c.writing. ticket is the value of c.ticket when it did so,
// which identifies it as the current writer.
func (c *conn) write(ticket uint64) {
	s := &c.send
	s.writes, s.state = 0, sendBlocked
	if c.link.direct() {
		if err := c.link.send(c.tryStep); err != nil {
			c.fail(connectionLost(c.addr, err))
			return
		}
	}
	switch c.outcome(ticket) {
	case sendFailed:
		c.fail(connectionLost(c.addr, s.err))
	case sendMore, sendBlocked:
		c.handOver(ticket)
	}
}

// outcome returns the result of a writer's last attempt. After sendIdle another goroutine may already be the
// writer, so it checks the ticket first.
func (c *conn) outcome(ticket uint64) sendState {
	c.mu.Lock()
	mine := c.writing && c.ticket == ticket
	c.mu.Unlock()
	if !mine {
		return sendIdle
	}
	return c.send.state
}

// handOver starts a goroutine that continues writing.
func (c *conn) handOver(ticket uint64) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.err != nil {
		return // c.writing stays set: no writer follows
	}
	c.writers.Go(func() {
		err := c.link.send(c.waitStep)
		if err == nil && c.outcome(ticket) == sendFailed {
			err = c.send.err
		}
		if err != nil {
			c.fail(connectionLost(c.addr, err))
		}
	})
}

// tryOnce writes without ever waiting.
func (c *conn) tryOnce() bool {
	for c.attempt() == sendMore && c.send.writes < maxInlineWrites {
		c.send.writes++
	}
	return true
}

// waitOnce writes until there is no room (false) or nothing left to do. A link
// with a buffer of its own empties it before the next attempt.
func (c *conn) waitOnce() bool {
	for {
		switch c.attempt() {
		case sendBlocked:
			return false
		case sendMore:
			if !c.link.direct() {
				return false
			}
		case sendIdle, sendFailed:
			return true
		}
	}
}

// attempt makes at most one system call.
func (c *conn) attempt() sendState {
	s := &c.send
	s.mu.Lock()
	defer s.mu.Unlock()
	if !c.link.pending() && !c.refill() {
		return sendIdle
	}
	s.pieces = s.pieces[:0]
	for i := 0; i < len(s.batch) && len(s.pieces) < maxPieces; i++ {
		s.pieces = s.batch[i].unsent(s.pieces)
	}
	n, err := c.link.writev(s.pieces)
	clear(s.pieces)
	c.counters.writes.Add(1)
	c.counters.sent.Add(uint64(n))
	c.sent.Add(int64(n))
	s.advance(n)
	switch {
	case err == errAgain:
		s.state = sendBlocked
	case err != nil:
		s.state, s.err = sendFailed, err
	default:
		s.state = sendMore
	}
	return s.state
}

// refill moves the queue into the batch once the batch is written. It returns false if both are empty, and the
// next submitter then becomes the writer.
func (c *conn) refill() bool {
	s := &c.send
	if len(s.batch) > 0 {
		return true
	}
	c.mu.Lock()
	s.batch, c.queue = c.queue, s.batch
	if len(s.batch) == 0 {
		c.writing = false
	}
	c.mu.Unlock()
	for _, f := range s.batch {
		f.call.Request.Late = c.late.take()
		f.encode()
		f.state.Store(sending)
	}
	return len(s.batch) > 0
}

// advance takes written frames off the batch.
func (s *sender) advance(n int) {
	gone := 0
	for _, f := range s.batch {
		n = f.advance(n)
		if !f.written() {
			break
		}
		f.state.Store(sent)
		gone++
	}
	left := copy(s.batch, s.batch[gone:])
	clear(s.batch[left:])
	s.batch = s.batch[:left]
}

// drop takes a flight out of a list.
func drop(list []*flight, f *flight) []*flight {
	for i := range list {
		if list[i] == f {
			copy(list[i:], list[i+1:])
			list[len(list)-1] = nil
			return list[:len(list)-1]
		}
	}
	return list
}

// connectionLost returns the error for a broken connection.
func connectionLost(addr string, err error) error {
	return errs.As(err, errs.Unavailable, "connection to %s", addr)
}
