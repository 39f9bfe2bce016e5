package server

import (
	"sync"
	"time"

	"strake/chunkd/sched"
	"strake/internal/errs"
	"strake/internal/vfs"
)

// reads tracks a connection's reads that were handed over and are not yet answered. Each holds a request slot.
// One writer goroutine sends the replies in batches, and exits when no finished read is left. A peer that
// receives slowly therefore blocks neither a device nor its engine.
type reads struct {
	conn  *conn
	write func() // writeReplies, bound once

	mu      sync.Mutex // guards all below
	active  []*request
	done    []*request
	spare   []*request // the previous done, for reuse
	aborted bool
	writing bool // the writer goroutine is running
	// One timer serves the deadlines of all active reads, so that a read does not have to set one.
	timer *time.Timer
	due   time.Time // when it fires; zero: it is not set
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
	if s.due = deadline; s.timer == nil {
		s.timer = time.AfterFunc(time.Until(deadline), s.expire)
	} else {
		s.timer.Reset(time.Until(deadline))
	}
}

// expire refuses the reads whose deadline has passed while they wait for the scheduler.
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

// finished queues a read for its reply. If no writer is running, it returns one, which the caller must run.
func (s *reads) finished(r *request) (write func()) {
	s.mu.Lock()
	defer s.mu.Unlock()
	n := len(s.active) - 1
	last := s.active[n]
	s.active[r.place], last.place = last, r.place
	s.active[n], s.active = nil, s.active[:n]
	s.done = append(s.done, r)
	if s.writing {
		return nil
	}
	s.writing = true
	s.conn.jobs.Add(1)
	return s.write
}

// take returns the finished reads. If it returns nil, the writer must exit.
func (s *reads) take() []*request {
	s.mu.Lock()
	defer s.mu.Unlock()
	clear(s.spare)
	s.done, s.spare = s.spare[:0], s.done
	s.writing = len(s.spare) > 0
	if !s.writing {
		return nil
	}
	return s.spare
}

func (s *reads) writeReplies() {
	c := s.conn
	defer c.jobs.Done()
	out := c.srv.getBatch()
	defer c.srv.putBatch(out)
	for list := s.take(); list != nil; list = s.take() {
		for _, r := range list {
			_ = c.replyToRead(r, out) // a failed write closes the connection, which ends it
			c.srv.putRequest(r)
		}
		_ = c.flush(out)
		for range list {
			<-c.slots
			c.jobs.Done()
		}
	}
}

// startReads submits the reads in c.starting, with one scheduler call and one engine call per device.
func (c *conn) startReads() {
	for rest := c.starting; len(rest) > 0; {
		dev, others := rest[0].dev, rest[:0]
		for _, r := range rest {
			if r.dev != dev {
				others = append(others, r)
				continue
			}
			c.tickets = r.claimParts(c.tickets)
			r.release(nil)
		}
		c.ios = dev.submitTogether(c.tickets, c.ios)
		clear(c.tickets)
		c.tickets, rest = c.tickets[:0], others
	}
	clear(c.starting)
	c.starting = c.starting[:0]
}

// plug collects a device's reads while a connection submits a batch of tickets.
type plug struct {
	mu      sync.Mutex // guards all below
	holders int
	held    []*vfs.Read
}

// submit passes a dispatched read to the device's engine, or adds it to the plug while that is held.
func (d *device) submit(io *vfs.Read) {
	d.plug.mu.Lock()
	plugged := d.plug.holders > 0
	if plugged {
		d.plug.held = append(d.plug.held, io)
	}
	d.plug.mu.Unlock()
	if !plugged {
		d.engine().Submit(io)
	}
}

// submitTogether submits tickets to the scheduler, and passes the reads that are dispatched immediately to the
// engine as one batch. It takes ownership of the empty slice room, and returns another for reuse.
func (d *device) submitTogether(tickets []*sched.Ticket, room []*vfs.Read) []*vfs.Read {
	d.plug.mu.Lock()
	d.plug.holders++
	d.plug.mu.Unlock()
	d.Sched.Submit(tickets...)
	d.plug.mu.Lock()
	d.plug.holders--
	batch := d.plug.held
	d.plug.held = room
	d.plug.mu.Unlock()
	if len(batch) > 0 {
		d.engine().Submit(batch...)
	}
	clear(batch)
	return batch[:0]
}

// maxLookups bounds the goroutines that open data files and read the index for one device.
const maxLookups = 32

// lookups runs request.lookUp for one device. Opening a file and reading the index block, so they
// need goroutines. These live while there is work.
type lookups struct {
	mu      sync.Mutex // guards all below
	queue   []*request
	workers int
}

func (l *lookups) add(r *request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.workers == maxLookups {
		l.queue = append(l.queue, r)
		return
	}
	l.workers++
	go l.work(r)
}

func (l *lookups) work(first *request) {
	for r := first; r != nil; r = l.next() {
		r.lookUp()
	}
}

// next returns the next request. If it returns nil, the worker must exit.
func (l *lookups) next() *request {
	l.mu.Lock()
	defer l.mu.Unlock()
	if len(l.queue) == 0 {
		l.workers--
		return nil
	}
	r := l.queue[0]
	l.queue[0], l.queue = nil, l.queue[1:]
	return r
}
