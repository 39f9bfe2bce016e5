package transport

import (
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/cpuyield"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/poison"
	"strake/proto/frame"
)

// conn is a connection over a link (a byte stream; see link.go). Its state for one call is called a flight.
//
// It has one reader goroutine, which runs until Close and takes turns with callers at reading replies (see
// duty). At times it also has one writer goroutine (see sender). The goroutine that reads runs every Done,
// except those that Cancel runs.
//
// Locks are taken in this order: send.mu, recv.mu, mu. Cancel separates a call from its flight only under all
// three, so the holder of either of the first two may use the call's buffers. Each is held for at most one
// non-blocking system call.
//
// Invariants:
//
//	I1  A flight is in the table from Submit until its reply arrives, even if its
//	    call was canceled after it was sent.
//	I2  Done runs exactly once for each call that Submit accepted, on the goroutine that
//	    takes the call from its flight.
//	I3  writing is set while the queue or the batch is not empty.
//	I4  Some goroutine has the reading duty while a call is in flight, except between
//	    the Submit and the ReadInline of a caller that promised to read inline.
type conn struct {
	yield       *cpuyield.Yielder
	link        link
	addr        string
	route       *route
	window      int
	idle        time.Duration
	counters    *counters
	peer        frame.HelloReply // set before Dial returns
	keyLifetime int64            // also set before Dial returns; 0 unless the connection is encrypted

	send      sender
	recv      receiver
	presented presented
	late      lateReplies

	mu       sync.Mutex
	err      error       // why it ended; mu guards this and the fields up to the blank line
	table    table       // calls in flight
	queue    []*flight   // not yet written
	writing  bool        // a writer is active
	ticket   uint64      // identifies the current writer
	outBytes int         // payload in flight to the server
	touched  bool        // used since the last idle check
	running  uint64      // id of the call whose Done a reader runs; 0 means none
	duty     duty        // which goroutine reads
	streak   int         // consecutive inline calls with no other call in flight
	ended    *sync.Cond  // signaled when running changes
	timer    *time.Timer // idle timer

	inBytes, calls atomic.Int64 // payload expected, and flights; change under mu
	// received, transferring and crowded are those of Backlog. The goroutine that reads changes them.
	received, transferring atomic.Int64
	crowded                atomic.Bool
	sent                   atomic.Int64 // bytes

	tryStep, waitStep, readStep func() bool // created once, so that a call allocates nothing

	writers sync.WaitGroup // Add under mu while err is nil
	reader  chan struct{}  // closed when the reader has ended
	resume  chan struct{}  // capacity 1; hands the duty to the reader
}

func newConn(l link, addr string, r *route, s Settings, n *counters) *conn {
	c := &conn{link: l, addr: addr, route: r, window: s.Window, idle: s.Idle, counters: n, reader: make(chan struct{}), resume: make(chan struct{}, 1)}
	if !s.IgnoreQuick {
		c.yield = s.Yield
	}
	c.ended = sync.NewCond(&c.mu)
	c.tryStep, c.waitStep, c.readStep = c.tryOnce, c.waitOnce, c.readOnce
	c.mu.Lock()
	c.timer = time.AfterFunc(s.Idle, c.checkIdle)
	c.mu.Unlock()
	go c.read()
	return c
}

// Submit sends a call.
func (c *conn) Submit(call *Call) error {
	f, _ := call.conn.(*flight)
	if f == nil || f.state.Load() == sending { // the last call was answered early, and a batch still holds its flight
		f = &flight{}
		call.conn = f
	}
	out, in := total(call.Payload), total(call.Into)
	if out > frame.MaxPayload || in > frame.MaxPayload || len(call.Meta) > frame.MaxMeta {
		return errs.New(errs.TooLarge, "submit "+call.Request.Kind.String(), "%d bytes of fields, %d to send, %d to receive", len(call.Meta), out, in)
	}
	c.mu.Lock()
	if err := c.admit(f, call, out, in); err != nil {
		c.mu.Unlock()
		return err
	}
	f.call, f.out, f.in, f.start = call, out, in, c.late.start()
	f.state.Store(waiting)
	call.Err, call.ReplyMeta = nil, call.ReplyMeta[:0]
	c.queue = append(c.queue, f)
	c.unlockAndWrite(!call.Corked)
	return nil
}

// Flush writes the calls that were submitted as Corked.
func (c *conn) Flush() {
	c.mu.Lock()
	c.unlockAndWrite(len(c.queue) > 0 && c.err == nil)
}

// unlockAndWrite releases mu and, if wanted, writes the queue unless another goroutine does.
func (c *conn) unlockAndWrite(wanted bool) {
	writer := wanted && !c.writing
	if writer {
		c.writing = true
		c.ticket++
	}
	ticket := c.ticket
	c.mu.Unlock()
	if writer {
		c.write(ticket)
	}
}

// admit reserves window space and a request id. mu is held.
func (c *conn) admit(f *flight, call *Call, out, in int) error {
	if c.err != nil {
		return c.err
	}
	received := int(c.inBytes.Load())
	if c.outBytes+out > c.window && c.outBytes > 0 || received+in > c.window && received > 0 || !c.table.add(f) {
		return errs.New(errs.Overloaded, "submit to "+c.addr, "%s to send and %s to receive are in flight", layout.SizeText(uint64(c.outBytes)), layout.SizeText(uint64(received)))
	}
	c.touched = true
	c.count(call)
	c.outBytes += out
	c.inBytes.Add(int64(in))
	c.calls.Add(1)
	return nil
}

// removeFlight removes a flight from the table. mu is held.
func (c *conn) removeFlight(f *flight) {
	c.table.remove(f.id)
	c.outBytes -= f.out
	c.inBytes.Add(int64(-f.in))
	c.calls.Add(-1)
}

// Cancel ends a call. It must not be called from the call's own Done, and the Done functions of two calls must not
// cancel each other's call.
func (c *conn) Cancel(call *Call) {
	poison.Handoff()
	c.send.mu.Lock()
	c.recv.mu.Lock()
	c.mu.Lock()
	f, _ := call.conn.(*flight)
	inFlight := f != nil && f.call == call && c.table.get(f.id) == f
	if inFlight {
		c.detach(f)
	}
	c.recv.mu.Unlock()
	c.send.mu.Unlock()
	for !inFlight && f != nil && c.running == f.id {
		c.ended.Wait()
	}
	c.mu.Unlock()
	if inFlight {
		call.Err = errs.New(errs.Canceled, "call to "+c.addr, "")
		call.Done(call)
	}
}

// detach separates a call from its flight. All locks are held. If no byte of the frame has been written, the frame
// is dropped. Otherwise it is sent in full, and its reply is read and discarded.
func (c *conn) detach(f *flight) {
	switch {
	case f.state.Load() == waiting:
		c.queue = drop(c.queue, f)
		c.removeFlight(f)
	case f.state.Load() == sending && f.done == 0:
		c.send.batch = drop(c.send.batch, f)
		c.removeFlight(f)
	case f.state.Load() == sending && !f.own:
		f.keepRest()
	}
	f.call.conn = nil
	f.call = nil
}

// Window returns how many payload bytes may be in flight in each direction.
func (c *conn) Window() int { return c.window }

// Backlog implements BacklogMeter.
func (c *conn) Backlog() Backlog {
	return Backlog{Expected: c.inBytes.Load(), Received: c.received.Load(),
		Transferring: time.Duration(c.transferring.Load()), RDMA: c.route.why == nil, Crowded: c.crowded.Load()}
}

// Peer returns the server's reply to the hello.
func (c *conn) Peer() frame.HelloReply { return c.peer }

// Err returns why the connection ended.
func (c *conn) Err() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.err
}

// Close ends the connection and waits for its goroutines; it must not be called
// from a Done.
func (c *conn) Close() error {
	c.fail(errs.New(errs.Unavailable, "connection to "+c.addr, "closed locally"))
	<-c.reader
	c.writers.Wait()
	return nil
}

// fail records why the connection ends and wakes the reader, which fails all calls. It runs no Done itself,
// because it may be called from Submit.
func (c *conn) fail(err error) {
	c.mu.Lock()
	if c.err == nil {
		c.err = err
	}
	c.wakeReader()
	c.timer.Stop()
	c.mu.Unlock()
	c.link.Close()
}

// checkIdle closes a connection that has had no calls since the previous check.
func (c *conn) checkIdle() {
	c.mu.Lock()
	busy := c.touched || c.calls.Load() > 0
	c.touched = false
	if busy && c.err == nil {
		c.timer.Reset(c.idle)
	}
	c.mu.Unlock()
	if !busy {
		c.fail(errs.New(errs.Unavailable, "connection to "+c.addr, "closed after %v without calls", c.idle))
	}
}

// touch keeps an idle connection open for a while, for a caller about to use it.
func (c *conn) touch() {
	c.mu.Lock()
	c.touched = true
	c.mu.Unlock()
}

func total(pieces [][]byte) (n int) {
	for _, p := range pieces {
		n += len(p)
	}
	return n
}
