package hardware

import (
	"errors"
	"net"
	"os"
	"slices"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// conn is one end of a connection. It transfers data in pieces of at most 64 KiB, one at a time (see link.go).
type conn struct {
	net.Conn
	local, remote *Host
	route         route
	// ended is closed by end, when the connection is closed or a write has failed.
	ended chan struct{}
	end   func()

	deadline        atomic.Pointer[time.Time] // the read deadline
	deadlineChanged chan struct{}

	// These describe the latest piece, and belong to the reader. carry sets lost, and then closes arrived.
	arrived chan struct{}
	lost    error
	unread  []byte // the piece's bytes, if Read returned without them
}

func newConn(inner net.Conn, local, remote *Host, r route) net.Conn {
	ended := make(chan struct{})
	c := &conn{Conn: inner, local: local, remote: remote, route: r, ended: ended, end: sync.OnceFunc(func() { close(ended) }),
		deadlineChanged: make(chan struct{}, 1)}
	if r.dialer.Queued > 0 {
		return newQueuedConn(c, r.dialer.Queued)
	}
	return c
}

func (c *conn) Close() error {
	c.end()
	return c.Conn.Close()
}

// Write also ends a pending Read if the peer is gone, as a TCP reset does. gRPC spins until then, which would stop fake time.
func (c *conn) Write(p []byte) (int, error) {
	n, err := c.Conn.Write(p)
	if errors.Is(err, syscall.EPIPE) {
		c.end()
	}
	return n, err
}

// Read returns one piece, once it has crossed both links. If the deadline comes first, the next call continues to wait for it.
func (c *conn) Read(p []byte) (int, error) {
	if len(c.unread) > 0 {
		if err := c.awaitArrival(); err != nil {
			return 0, err
		}
		n := copy(p, c.unread)
		c.unread = c.unread[n:]
		return n, nil
	}
	n, err := c.Conn.Read(p[:min(len(p), c.local.piece(), c.remote.piece())])
	if n == 0 {
		return 0, err
	}
	c.arrived = make(chan struct{})
	go c.carry(n)
	if err := c.awaitArrival(); err != nil {
		c.unread = slices.Clone(p[:n])
		return 0, err
	}
	return n, nil
}

// carry takes a piece of n bytes across both links.
func (c *conn) carry(n int) {
	defer close(c.arrived)
	c.lost = c.route.deliver(n, c.ended)
	if c.lost != nil {
		c.Close()
		return
	}
	select {
	case <-time.After(c.reserve(n)):
	case <-c.ended:
	}
	c.remote.sent.Add(int64(n))
	c.local.received.Add(int64(n))
}

func (c *conn) awaitArrival() error {
	for {
		var expired <-chan time.Time
		if deadline := c.deadline.Load(); deadline != nil && !deadline.IsZero() {
			expired = time.After(time.Until(*deadline))
		}
		select {
		case <-c.arrived:
			return c.lost
		case <-expired:
			return os.ErrDeadlineExceeded
		case <-c.deadlineChanged:
		}
	}
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.deadline.Store(&t)
	select {
	case c.deadlineChanged <- struct{}{}:
	default:
	}
	return c.Conn.SetReadDeadline(t)
}

func (c *conn) SetDeadline(t time.Time) error {
	return errors.Join(c.SetReadDeadline(t), c.SetWriteDeadline(t))
}

// reserve queues a piece on both links, and returns how long it takes to arrive.
func (c *conn) reserve(n int) time.Duration {
	sending := c.remote.out.reserve(Rate(c.remote.rate.Load()).timeFor(n))
	receiving := c.local.in.reserve(Rate(c.local.rate.Load()).timeFor(n))
	return max(sending, receiving, c.local.sw.connectionRate.timeFor(n))
}

func (c *conn) RemoteAddr() net.Addr {
	if c.remote.Source != nil {
		return c.remote.Source
	}
	return c.Conn.RemoteAddr()
}
