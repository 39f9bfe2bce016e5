package server

import (
	"errors"
	"net"
	"sync"
	"syscall"
	"time"

	"strake/chunkd/sched"
	"strake/chunkd/sched/protect"
	"strake/chunkd/server/access"
	"strake/chunkd/server/admission"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/qos"
	"strake/internal/vfs"
	"strake/proto/frame"
	"strake/proto/linkprobe"
	"strake/proto/tlsconn"
)

// conn is one connection. The goroutine that runs serve owns its mutable fields, except that slots, jobs,
// appends and reads synchronize themselves, and writing guards socket writes.
type conn struct {
	srv     *Server
	nc      net.Conn
	sock    *rawSocket // over nc
	marker  network.Marker
	window  protect.Window
	in      input
	out     batch // inline replies that are not yet written
	current *request
	access  access.Conn
	job     qos.JobID // named by the first hello
	uncount func()    // removes the connection from Transports; nil before the first hello

	number uint64               // unique in the server
	entry  admission.Connection // in the server's table
	flow   admission.Flow       // the flow that the table counts it towards
	// hasWorked is set once the connection has carried a request other than a list or a probe.
	hasWorked bool

	slots   chan struct{}  // request slots: one element per asynchronous request; see handOver
	jobs    sync.WaitGroup // counts asynchronous reads and goroutines
	appends appendQueue
	reads   reads

	starting []*request      // reads that are prepared, see startReads
	tickets  []*sched.Ticket // scratch space for startReads, as is ios
	ios      []*vfs.Read
	// replace continues serve on another goroutine; see startReadsInline. It is nil for an in-memory stream, which
	// may run on fake time. Fake time stands still while an engine waits in the kernel for inline reads.
	replace func()

	// writing is held across socket writes, so that frames from different goroutines do not interleave. If the
	// peer stops reading, the write deadline bounds how long it is held.
	writing  sync.Mutex
	deadline time.Time // guarded by writing
}

func newConn(s *Server, nc net.Conn) *conn {
	c := &conn{srv: s, nc: nc, sock: s.socketOf(nc), access: s.accessOf(nc), current: s.getRequest(), slots: make(chan struct{}, s.limits.ConnRequests)}
	c.marker = network.NewMarker(nc)
	c.window = protect.Window{TCP: network.NewReceiveWindow(nc), Pacer: network.NewPacer(nc), Limits: windowLimits{s}, Counter: s.protected}
	c.in = input{nc: nc, sock: c.sock, pool: &s.pool, copied: &s.Counters.CopiedBytes, idle: s.limits.Idle, received: time.Now()}
	c.out = batch{pool: &s.pool}
	c.entry.Closer, c.entry.Busy = nc, func() bool { return len(c.slots) > 0 }
	c.reads.conn, c.reads.start, c.reads.write = c, c.reads.startReplies, c.reads.writeReplies
	if _, ok := network.Raw(nc).(syscall.Conn); ok {
		c.replace = c.resume
	}
	return c
}

// errReplaced says that another goroutine has taken the connection over. This one must not touch it.
var errReplaced = errors.New("another goroutine serves the connection")

// serve answers requests until the peer disconnects or is idle, an error occurs, or the server drains.
func (c *conn) serve() {
	if err := tlsconn.ConfirmCleartext(c.nc); err != nil {
		c.end(err)
		return
	}
	c.resume()
}

// resume runs the connection to its end, unless this goroutine is replaced.
func (c *conn) resume() {
	if err := c.answerRequests(); err != errReplaced {
		c.end(err)
	}
}

func (c *conn) answerRequests() error {
	for {
		if c.replace != nil && len(c.starting) > 0 && c.out.bytes == 0 && !c.in.complete() && !c.startReadsInline() {
			return errReplaced
		}
		if !c.in.complete() || c.out.full() {
			if err := c.flush(&c.out); err != nil {
				return err
			}
		}
		if err := c.receive(); err != nil {
			return err
		}
		if err := c.dispatch(c.current); err != nil {
			return err
		}
	}
}

// receive reads the next request's header and meta into c.current. It does not consume the payload.
func (c *conn) receive() error {
	err := c.in.need(frame.HeaderLen)
	for err == errIdle && len(c.slots) > 0 { // the peer is waiting for a reply
		err = c.in.need(frame.HeaderLen)
	}
	if err != nil {
		return err
	}
	h, err := frame.DecodeRequest(c.in.buffered())
	if err != nil {
		return err
	}
	if err := c.checkLengths(&h); err != nil {
		return err
	}
	n := frame.HeaderLen + h.Meta
	c.in.noReadAhead = n+h.Payload > bufferLen
	if err := c.in.need(n); err != nil {
		return noEOF(err)
	}
	b := c.in.buffered()
	if err := frame.Verify(b, b[frame.HeaderLen:n]); err != nil {
		return err
	}
	c.current.named, h.Class = h.Class, c.srv.classOf(h.Class)
	c.current.begin(h, c.in.received)
	c.mark(c.current)
	c.current.meta = b[frame.HeaderLen:n]
	c.in.consume(n)
	return nil
}

// checkLengths checks a frame's lengths against the limits of its kind, before memory is allocated (I2 in
// doc.go).
func (c *conn) checkLengths(h *frame.Request) error {
	meta, payload := metaCaps[h.Kind], 0
	switch {
	case !c.access.Greeted() && h.Kind == frame.Ping && !c.access.Peer.NeedsTokens():
		meta = linkprobe.PingPadding
	case !c.access.Greeted():
		meta = min(meta, firstMeta)
	case h.Kind == frame.Append:
		payload = frame.MaxPayload
	}
	if h.Meta > meta || h.Payload > payload || h.Payload%layout.BlockSize != 0 {
		return errs.New(errs.TooLarge, "receive "+h.Kind.String(), "meta of %d and payload of %d bytes, at most %d and %d (whole blocks) are allowed",
			h.Meta, h.Payload, meta, payload)
	}
	return nil
}

// firstMeta bounds meta before the first hello, which needs no token.
const firstMeta = 20 + 4096

// metaCaps bound meta by kind.
var metaCaps = [...]int{
	frame.Hello:  20 + frame.MaxTokenBytes,
	frame.Append: frame.MaxMeta,
	frame.Read:   20 + 12*frame.MaxReadRanges,
	frame.Sync:   20 + 16*frame.MaxSyncShards,
	frame.List:   28,
	frame.Ping:   0,
}

// flush writes a batch and releases its buffers, even on error. The connection's goroutine flushes c.out
// before it waits for anything. Flushing c.out also starts the prepared reads.
func (c *conn) flush(b *batch) error {
	if b == &c.out {
		c.startReads()
	}
	if b.bytes == 0 {
		return nil
	}
	defer b.clear()
	if !b.begun {
		c.writing.Lock()
	}
	defer c.writing.Unlock()
	now := time.Now()
	if limit := c.srv.limits.Write; c.deadline.Sub(now) < limit/2 {
		c.deadline = now.Add(limit)
		c.nc.SetWriteDeadline(c.deadline)
	}
	var err error
	if len(b.runs) == 0 {
		err = c.sock.Write(b.slab.bytes[:b.used])
	} else {
		b.endRun()
		err = c.sock.Writev(b.runs)
	}
	if err != nil {
		c.nc.Close()
	}
	return err
}

// tryFlush writes as much of a batch as it can without waiting, and reports whether that was all. If not,
// flush must follow.
func (c *conn) tryFlush(b *batch) bool {
	if !c.writing.TryLock() {
		return false
	}
	b.endRun()
	if rest := c.sock.TryWritev(b.runs); len(rest) > 0 {
		b.runs, b.begun = rest, true
		return false
	}
	c.writing.Unlock()
	b.clear()
	return true
}

// end waits for the requests in flight and closes the connection. Their replies are sent only if the server
// is draining.
func (c *conn) end(err error) {
	if err == errDraining {
		c.flush(&c.out)
	} else {
		c.nc.Close()
		c.startReads()
		c.reads.abort()
	}
	c.jobs.Wait()
	c.reads.stop()
	c.nc.Close()
	c.out.clear()
	c.in.release()
	c.srv.putRequest(c.current)
	if c.uncount != nil {
		c.uncount()
	}
	c.srv.ended(c, err)
}
