package server

import (
	"sync"
	"time"

	"strake/chunkd/sched"
	"strake/internal/errs"
	"strake/internal/vfs"
)

// reads tracks a connection's asynchronous reads that are not yet answered. Each holds a request slot.
// One writer at a time sends the replies in batches: see startReplies.
type reads struct {
	conn  *conn
	start func() // startReplies, bound once
	write func() // writeReplies, bound once

	mu      sync.Mutex // guards all below
	active  []*request
	done    []*request
	spare   []*request // the previous done, for reuse
	aborted bool
	writing bool // there is a writer
	// One timer serves the deadlines of all active reads, so that a read does not have to set one.
	timer *time.Timer
	due   time.Time // when it fires; zero means that it is not set
}

func (s *reads) add(r *request) {
	s.conn.jobs.Add(1)
	s.mu.Lock()
	defer s.mu.Unlock()
	r.place, s.active = len(s.active), append(s.active, r)
	s.watch(r.deadline())
	if s.aborted {
		r.failure = connClosed()
	}
}

func connClosed() error { return errs.New(errs.Canceled, "", "the connection was closed") }

// watch makes the timer fire no later than deadline, unless that is zero. mu is held.
func (s *reads) watch(deadline time.Time) {
	if deadline.IsZero() || !s.due.IsZero() && !deadline.Before(s.due) {
		return
	}
	s.due = deadline
	if s.timer == nil {
		s.timer = time.AfterFunc(time.Until(deadline), s.expire)
	} else {
		s.timer.Reset(time.Until(deadline))
	}
}

// expire refuses the reads whose deadline has passed while they wait for memory or the scheduler.
func (s *reads) expire() {
	var late []*request
	s.mu.Lock()
	now := time.Now()
	s.due = time.Time{}
	for _, r := range s.active {
		if deadline := r.deadline(); deadline.IsZero() || deadline.After(now) {
			s.watch(deadline)
		} else if r.hold() {
			late = append(late, r)
		}
	}
	s.mu.Unlock()
	for _, r := range late {
		r.withdraw(errs.New(errs.Deadline, "", "the device's turn did not come in time to meet the deadline"))
		r.release(nil)
	}
}

// abort fails all active and future reads. Each finishes once its I/O in flight has completed.
func (s *reads) abort() {
	var held []*request
	s.mu.Lock()
	s.aborted = true
	for _, r := range s.active {
		if r.hold() {
			held = append(held, r)
		}
	}
	s.mu.Unlock()
	why := connClosed()
	for _, r := range held {
		r.withdraw(why)
		r.release(why)
	}
}

// stop releases the timer, once no read is left.
func (s *reads) stop() {
	s.mu.Lock()
	defer s.mu.Unlock()
	if s.timer != nil {
		s.timer.Stop()
	}
}

// readEngine is a vfs.Engine.
type readEngine interface {
	Submit(reads ...*vfs.Read)
	SubmitInline(replace func(), reads ...*vfs.Read) (kept bool)
}

// startReads submits the reads in c.starting, with one scheduler call and one engine call per device.
func (c *conn) startReads() { c.submitReads(c.dispatchReads()) }

// startReadsInline is like startReads, but may make the system call that submits the last device's reads on
// this goroutine. If the drive stalls that call, a new goroutine takes over the connection. The result is
// then false, and the caller must not touch the connection again.
func (c *conn) startReadsInline() (kept bool) {
	dev, ios := c.dispatchReads(), c.ios
	if len(ios) == 0 {
		return true
	}
	c.ios = nil
	if !dev.engine().SubmitInline(c.replace, ios...) {
		return false
	}
	clear(ios)
	c.ios = ios[:0]
	return true
}

// dispatchReads does the work of startReads, but leaves the reads for the last device in c.ios.
func (c *conn) dispatchReads() (dev *device) {
	for rest := c.starting; len(rest) > 0; {
		others := rest[:0]
		dev = rest[0].dev
		for _, r := range rest {
			if r.dev != dev {
				others = append(others, r)
				continue
			}
			c.tickets = r.claimParts(c.tickets)
			r.release(nil)
		}
		c.ios = dev.dispatchTogether(c.tickets, c.ios)
		clear(c.tickets)
		c.tickets, rest = c.tickets[:0], others
		if len(rest) > 0 {
			c.submitReads(dev)
		}
	}
	clear(c.starting)
	c.starting = c.starting[:0]
	return dev
}

func (c *conn) submitReads(dev *device) {
	if len(c.ios) > 0 {
		dev.engine().Submit(c.ios...)
	}
	clear(c.ios)
	c.ios = c.ios[:0]
}

// plug collects a device's reads while a connection submits a batch of tickets.
type plug struct {
	mu      sync.Mutex // guards all below
	holders int
	held    []*vfs.Read
}

// submit passes dispatched reads to the device's engine, or adds them to the plug while that is held.
func (d *device) submit(ios ...*vfs.Read) {
	d.plug.mu.Lock()
	plugged := d.plug.holders > 0
	if plugged {
		d.plug.held = append(d.plug.held, ios...)
	}
	d.plug.mu.Unlock()
	if !plugged {
		d.engine().Submit(ios...)
	}
}

// dispatchTogether submits tickets to the scheduler, and returns the reads that are dispatched immediately, for
// the caller to pass to the engine. It takes ownership of `room`, an empty slice that the plug reuses.
func (d *device) dispatchTogether(tickets []*sched.Ticket, room []*vfs.Read) []*vfs.Read {
	d.plug.mu.Lock()
	d.plug.holders++
	d.plug.mu.Unlock()
	d.Sched.Submit(tickets...)
	d.plug.mu.Lock()
	d.plug.holders--
	batch := d.plug.held
	d.plug.held = room
	d.plug.mu.Unlock()
	return batch
}
