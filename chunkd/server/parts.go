package server

import (
	"cmp"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/server/admission"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/vfs"
)

const (
	// maxParts bounds the parts of one read that are queued or at the device.
	maxParts = 8
	// fewParts is the bound while quanta are short or the device's queue is longer than
	// longQueue. With a single part the device would idle between one and the next.
	fewParts  = 2
	longQueue = 256
)

// reading is the state of a Read, which has no goroutine of its own:
//
//  1. The connection's goroutine opens its source and copies what the cache has. If opening takes
//     I/O, or the read must first wait for admission, one of the device's lookup goroutines does this.
//  2. The rest is cut into parts of at most a quantum. Each part waits for the scheduler as a
//     ticket. When it gets a dispatch slot, its device reads are submitted to the engine together.
//  3. When the engine completes a part, the part is reused for the next quantum.
//  4. When the last part is done, conn.reads writes the reply.
type reading struct {
	conn      *conn
	source    store.Source
	headers   []byte // the reply's meta, if the request asked for stripe headers
	pieces    []piece
	buffered  int              // the result of bufferBytes
	waiter    admission.Ticket // its place in the queue for the device's memory
	missed    bool             // the read missed the cache entirely before that wait; the miss is already counted
	contended bool             // many connections of its flow were waiting for admission when it finished
	limited   bool             // the flow has a limit, so cached pieces are scheduled too
	parts     *[maxParts]part  // see makeParts
	place     int              // index in conn.reads.active; guarded by conn.reads.mu

	mu sync.Mutex // guards all below, and the times of the reply
	// holds is a reference count of the parts in use and other users of the read. At zero it is finished.
	holds     int
	failure   error // first error; no part starts after it
	piece, at int   // where the next part begins
	claimed   bool  // a part has been begun
	running   int   // parts that hold a dispatch slot
	since     time.Time
	state     sched.State // latest scheduler state
}

// begin resets the state for a new read, with one hold for the caller.
func (g *reading) begin(c *conn) {
	g.conn, g.holds, g.failure, g.piece, g.at, g.claimed = c, 1, nil, 0, 0, false
	g.missed = false
}

// part is one quantum of a read. It is one device read, or a bundle of them if the read's blocks are scattered.
type part struct {
	r        *request
	ticket   sched.Ticket
	tickets  [1]*sched.Ticket // the ticket as an argument list, to avoid allocating one
	cached   bool             // its bytes are filled already
	reads    []*deviceRead    // kept for reuse
	ios      []*vfs.Read      // the same, as an argument list
	used     int              // how many of them are in use
	pending  atomic.Int32     // how many of them the engine has not completed
	blocking func()           // readBlocking
}

// partLimit says how large a part may be.
type partLimit struct{ bytes, reads int }

// makeParts allocates a request's parts on its first asynchronous read, so that an idle connection has none.
// Their callbacks are bound once, so that later reads allocate nothing.
func (r *request) makeParts() {
	if r.parts != nil {
		return
	}
	r.parts, r.waiter.Admitted = new([maxParts]part), r.gotMemory
	for i := range r.parts {
		p := &r.parts[i]
		p.r, p.tickets[0] = r, &p.ticket
		p.ticket.Ready, p.blocking = p.ready, p.readBlocking
	}
}

// claimParts begins the read's first parts, and appends their tickets for the caller to submit.
func (r *request) claimParts(tickets []*sched.Ticket) []*sched.Ticket {
	limit, window := r.partLimit(), maxParts
	r.mu.Lock()
	defer r.mu.Unlock()
	if limit.bytes < sched.Quantum || r.state.Load > longQueue {
		window = fewParts
	}
	for i := 0; i < window && r.claim(&r.parts[i], limit); i++ {
		r.holds++
		tickets = append(tickets, &r.parts[i].ticket)
	}
	return tickets
}

// partLimit returns how large a part may be now.
func (r *request) partLimit() partLimit {
	limit := partLimit{bytes: sched.Quantum, reads: 1}
	if r.buffered > smallRead { // a smaller one is not worth splitting
		limit.bytes = r.dev.Sched.QuantumOf(r.Class)
	}
	if len(r.read.Ranges) > 1 {
		limit.reads = r.dev.Sched.BundleReads()
	}
	return limit
}

// claim gives p the read's next quantum, and reports whether there is one. mu is held.
func (r *request) claim(p *part, limit partLimit) bool {
	for r.piece < len(r.pieces) && r.pieces[r.piece].cached && !r.limited {
		r.piece++
	}
	if r.failure != nil || r.piece == len(r.pieces) {
		return false
	}
	p.cached, p.used = r.pieces[r.piece].cached, 0
	filed := r.nextIsFiled()
	bytes := r.take(p.addRead(), limit.bytes)
	for p.used < limit.reads && !p.cached && r.nextFits(limit.bytes-bytes) && r.nextIsFiled() == filed {
		bytes += r.take(p.addRead(), limit.bytes-bytes)
	}
	p.ticket.Tag = r.tag(false, bytes)
	p.ticket.Tag.Reads = p.used
	p.ticket.Tag.Part, r.claimed = r.claimed, true
	return true
}

// nextFits reports whether the next piece must come from the device, and is no longer than room. mu is held.
func (r *request) nextFits(room int) bool {
	return r.piece < len(r.pieces) && !r.pieces[r.piece].cached && len(r.pieces[r.piece].bytes)-r.at <= room
}

// nextIsFiled reports whether the next piece is in the data file. A bundle's pieces agree in that, because the others
// are read one after the other. mu is held.
func (r *request) nextIsFiled() bool {
	next := &r.pieces[r.piece]
	return r.source.Filed(next.offset, len(next.bytes))
}

// take points a device read at the read's next bytes, and returns how many it covers, which is at most room. mu is held.
func (r *request) take(d *deviceRead, room int) int {
	first, from := r.piece, &r.pieces[r.piece]
	n := min(room, len(from.bytes)-r.at)
	d.io.Buf, d.io.Off, d.pieces = from.bytes[r.at:][:n], int64(from.offset)+int64(r.at), nil
	r.at += n
	if r.at < len(from.bytes) {
		return n
	}
	r.piece, r.at = r.piece+1, 0
	if n < len(from.bytes) || from.cached {
		return n
	}
	for r.piece < len(r.pieces) {
		next := &r.pieces[r.piece]
		end := int(next.offset-from.offset) + len(next.bytes)
		if !next.joined || next.cached || end > room {
			break
		}
		r.piece++
		d.io.Buf, d.pieces = d.io.Buf[:end], r.pieces[first:r.piece]
	}
	return len(d.io.Buf)
}

// ready is called when the part gets a dispatch slot, or with an error if it never will.
func (p *part) ready(err error) {
	r := p.r
	if err != nil {
		p.forgetBuffers()
		r.release(errs.Wrap(err, "%v", r.Kind))
		return
	}
	r.mu.Lock()
	r.running++
	if r.running == 1 {
		r.since = r.started()
		// The waits between parts count too, or a client would mistake a busy device for a slow one.
		r.reply.Queue = r.since.Sub(r.received) - r.reply.Service
	}
	r.mu.Unlock()
	switch err := r.permitted(); {
	case err != nil || p.cached:
		spawn(p.finish(err))
	case !p.filed():
		go p.blocking()
	default:
		for _, io := range p.ios[:p.used] {
			io.File = r.source.File()
		}
		p.pending.Store(int32(p.used))
		r.dev.submit(p.ios[:p.used]...)
	}
}

// filed reports whether the engine can read all of the part from the data file.
func (p *part) filed() bool {
	return !slices.ContainsFunc(p.ios[:p.used], func(io *vfs.Read) bool {
		return !p.r.source.Filed(layout.ShardOffset(io.Off), len(io.Buf))
	})
}

// readBlocking reads a part through the Store.
func (p *part) readBlocking() {
	var err error
	for _, d := range p.reads[:p.used] {
		if err == nil {
			err = d.readThroughStore()
		}
	}
	if reply := p.finish(err); reply != nil {
		reply()
	}
}

// readDone notes the end of one of the part's device reads, and finishes the part after the last. The result is as for
// dropHold.
func (p *part) readDone(err error) (reply func()) {
	if err != nil {
		p.r.mu.Lock()
		p.r.failure = cmp.Or(p.r.failure, err)
		p.r.mu.Unlock()
	}
	if p.pending.Add(-1) > 0 {
		return nil
	}
	return p.finish(nil)
}

// finish frees the part's dispatch slot and reuses the part for the next quantum. The result is as for
// dropHold.
func (p *part) finish(err error) (reply func()) {
	r := p.r
	p.forgetBuffers()
	r.dev.Sched.Finish(p.tickets[:]...)
	r.mu.Lock()
	r.running--
	if r.running == 0 {
		r.ended(r.since)
	}
	r.state, r.failure = p.ticket.State, cmp.Or(r.failure, err)
	more := r.piece < len(r.pieces)
	r.mu.Unlock()
	if more && p.next() {
		r.dev.Sched.Submit(p.tickets[:]...)
		return nil
	}
	return r.dropHold(nil)
}

func (p *part) next() bool {
	limit := p.r.partLimit()
	p.r.mu.Lock()
	defer p.r.mu.Unlock()
	return p.r.claim(p, limit)
}

// hold keeps a read from finishing until release. It returns false if it has finished.
func (r *request) hold() bool {
	r.mu.Lock()
	defer r.mu.Unlock()
	if r.holds == 0 {
		return false
	}
	r.holds++
	return true
}

// release drops a hold and records the holder's error. The caller must not use r afterwards.
func (r *request) release(err error) { spawn(r.dropHold(err)) }

// spawn runs work on a goroutine, unless it is nil.
func spawn(work func()) {
	if work != nil {
		go work()
	}
}

// dropHold is like release, but does not start the reply writer. It returns the writer as reply instead,
// and the caller must run it unless it is nil.
func (r *request) dropHold(err error) (reply func()) {
	r.mu.Lock()
	r.holds--
	r.failure = cmp.Or(r.failure, err)
	finished := r.holds == 0
	r.mu.Unlock()
	if !finished {
		return nil
	}
	r.leaveDevice()
	return r.conn.reads.finished(r)
}

// withdraw takes the read out of the queues for memory and for the scheduler. If it was in one, it
// fails with why. The caller has a hold.
func (r *request) withdraw(why error) {
	if r.dev.memory.Cancel(&r.waiter) {
		r.release(errs.Wrap(why, "%v", r.Kind))
	}
	for i := range r.parts {
		if p := &r.parts[i]; r.dev.Sched.Cancel(&p.ticket) {
			p.ready(why)
		}
	}
}
