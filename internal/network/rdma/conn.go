package rdma

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"sync"
	"syscall"
	"time"

	"strake/internal/network/rdma/flow"
	"strake/internal/network/rdma/verbs"
)

// linger bounds the wait of a closed connection for its last sends to be acknowledged.
const linger = 3 * time.Second

// Conn is a byte stream over a queue pair. One goroutine may read while another writes.
//
// Its own goroutine waits for completions in Go's poller, and releases everything after Close. A second
// one waits for the end of the TCP connection.
//
// Locks, in this order: in.copying, out.copying, mu. None is held while waiting for the peer.
type Conn struct {
	port     verbs.Port
	queue    verbs.Queue
	memory   []byte
	released chan struct{} // closed when the queue and the TCP connection have been closed
	in, out  direction
	unread   []flow.Span // scratch; guarded by in.copying

	mu          sync.Mutex
	state       *flow.State        // guarded by mu, as are the queue and all below
	completions []verbs.Completion // scratch
	tcp         net.Conn           // nil until the negotiation has ended
	dscp        uint8
	err         error // why nothing more will be sent or received; data that has arrived can still be read
	closed      bool
	lingering   *time.Timer
}

// direction is the reading or the writing half.
type direction struct {
	copying  sync.Mutex // keeps the memory mapped
	changed  sync.Cond  // on Conn.mu
	deadline time.Time
	timer    *time.Timer
}

func newConn(port verbs.Port, queue verbs.Queue, release func()) *Conn {
	c := &Conn{port: port, queue: queue, memory: queue.Memory(), state: flow.New(), released: make(chan struct{})}
	c.in.changed.L, c.out.changed.L = &c.mu, &c.mu
	c.post()
	go func() {
		c.complete()
		c.release()
		release()
		close(c.released)
	}()
	return c
}

// complete handles completions until the connection has failed, or is closed and flushed.
func (c *Conn) complete() {
	for {
		err := c.queue.Wait()
		c.mu.Lock()
		c.poll()
		c.fail(err)
		ended := c.err != nil
		c.mu.Unlock()
		if ended {
			return
		}
	}
}

// poll applies the available completions. mu is held.
func (c *Conn) poll() {
	if c.err != nil {
		return
	}
	list, err := c.queue.Poll(c.completions[:0])
	c.completions = list
	for _, done := range list {
		if done.Sends > 0 {
			c.state.Sent(done.Sends)
		} else if bad := c.state.Received(done.Length, done.Credits); bad != nil {
			c.fail(bad)
			return
		}
	}
	c.fail(err)
	c.post()
	if c.closed && c.state.Flushed() {
		c.end(net.ErrClosed)
	}
	if c.state.Readable() {
		c.in.changed.Broadcast()
	}
	if c.state.Room().Length > 0 {
		c.out.changed.Broadcast()
	}
}

// post hands new work to the adapter. mu is held.
func (c *Conn) post() {
	if work := c.state.Work(); c.err == nil {
		c.fail(c.queue.Post(work))
	}
}

// fail ends the connection unless err is nil. mu is held.
func (c *Conn) fail(err error) {
	if err != nil {
		c.end(fmt.Errorf("RDMA: %w", err))
	}
}

// end ends the connection with err, unless it has already ended. mu is held.
func (c *Conn) end(err error) {
	if c.err == nil {
		c.err = err
		c.in.changed.Broadcast()
		c.out.changed.Broadcast()
		c.queue.Interrupt()
	}
}

// release tells the peer that the connection has ended, and frees the queue once the user has closed it.
func (c *Conn) release() {
	c.mu.Lock()
	if c.tcp != nil {
		c.tcp.Close()
	}
	for !c.closed {
		c.in.changed.Wait()
	}
	c.lingering.Stop()
	tcp := c.tcp
	c.mu.Unlock()
	c.in.copying.Lock()
	defer c.in.copying.Unlock()
	c.out.copying.Lock()
	defer c.out.copying.Unlock()
	c.queue.Close()
	if tcp != nil {
		tcp.Close()
	}
}

// follow makes the connection and tcp end together.
func (c *Conn) follow(tcp net.Conn) {
	tcp.SetDeadline(time.Time{})
	c.mu.Lock()
	c.tcp = tcp
	c.mu.Unlock()
	go func() {
		_, err := tcp.Read(make([]byte, 1))
		c.mu.Lock()
		defer c.mu.Unlock()
		c.poll() // the peer closes TCP only after its last data was acknowledged
		c.end(cmp.Or(err, errors.New("the peer sent on TCP after moving to RDMA")))
	}()
}

// discard closes a connection that was never used, without lingering. c may be nil.
func (c *Conn) discard() {
	if c != nil {
		c.abort()
		c.Close()
		<-c.released
	}
}

func (c *Conn) abort() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.end(net.ErrClosed)
}

// Close implements net.Conn. It does not wait, and data that was written is still delivered.
func (c *Conn) Close() error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	c.closed, c.lingering = true, time.AfterFunc(linger, c.abort)
	c.in.setDeadline(time.Time{})
	c.out.setDeadline(time.Time{})
	if c.state.Flushed() {
		c.end(net.ErrClosed)
	}
	return nil
}

// TryReadv copies the data that has arrived into pieces. The error is syscall.EAGAIN if there is none, and
// io.EOF after the peer has closed the connection.
func (c *Conn) TryReadv(pieces [][]byte) (n int, err error) {
	c.in.copying.Lock()
	defer c.in.copying.Unlock()
	c.mu.Lock()
	c.unread, err = c.state.Unread(c.unread[:0]), cmp.Or(c.err, error(syscall.EAGAIN))
	closed := c.closed
	c.mu.Unlock()
	if closed {
		return 0, net.ErrClosed
	}
	if len(c.unread) == 0 {
		return 0, err
	}
	spans := c.unread
	for _, p := range pieces {
		for len(p) > 0 && len(spans) > 0 {
			s := &spans[0]
			m := copy(p, c.memory[s.Offset:][:s.Length])
			p, n, s.Offset, s.Length = p[m:], n+m, s.Offset+m, s.Length-m
			if s.Length == 0 {
				spans = spans[1:]
			}
		}
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.Consume(n)
	c.post()
	return n, nil
}

// TryWritev sends as much of pieces as there are credits for. The error is syscall.EAGAIN if there are none.
func (c *Conn) TryWritev(pieces [][]byte) (n int, err error) {
	c.out.copying.Lock()
	defer c.out.copying.Unlock()
	c.mu.Lock()
	room, err := c.state.Room(), c.writeError()
	c.mu.Unlock()
	if err != nil {
		return 0, err
	}
	if room.Length == 0 {
		return 0, syscall.EAGAIN
	}
	for _, p := range pieces {
		n += copy(c.memory[room.Offset:][n:room.Length], p)
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.state.Commit(n)
	c.post()
	return n, c.writeError()
}

// writeError returns the error that a write would get, or nil. mu is held.
func (c *Conn) writeError() error {
	switch {
	case c.closed:
		return net.ErrClosed
	case c.err == io.EOF:
		return syscall.EPIPE
	}
	return c.err
}

// AwaitData returns when TryReadv has a result, or the read deadline has passed.
func (c *Conn) AwaitData() error { return c.await(&c.in, c.state.Readable) }

// AwaitRoom returns when TryWritev has a result, or the write deadline has passed.
func (c *Conn) AwaitRoom() error {
	return c.await(&c.out, func() bool { return c.state.Room().Length > 0 })
}

func (c *Conn) await(d *direction, ready func() bool) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	for {
		switch {
		case c.closed:
			return net.ErrClosed
		case !d.deadline.IsZero() && !time.Now().Before(d.deadline):
			return os.ErrDeadlineExceeded
		case c.err != nil || ready():
			return nil
		}
		d.changed.Wait()
	}
}

// DSCP returns the mark of the connection's packets.
func (c *Conn) DSCP() uint8 { return c.dscp }
