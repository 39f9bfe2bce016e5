package memnet

import (
	"cmp"
	"io"
	"math"
	"net"
	"net/netip"
	"os"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// conn is one end of a connection.
type conn struct {
	local, remote netip.AddrPort
	in, out       *pipe
	reset         atomic.Bool
}

func newPair(a, b netip.AddrPort, n *Network) (*conn, *conn) {
	ab, ba := newPipe(n), newPipe(n)
	return &conn{local: a, remote: b, in: ba, out: ab}, &conn{local: b, remote: a, in: ab, out: ba}
}

func (c *conn) Read(p []byte) (int, error) {
	n, err := c.in.read(p)
	if err != nil && err != io.EOF {
		err = opError("read", c.remote, err)
	}
	return n, err
}

func (c *conn) Write(p []byte) (int, error) {
	n, err := c.out.write(p)
	if err != nil {
		err = opError("write", c.remote, err)
	}
	return n, err
}

// SetLinger(0) makes Close reset the connection, as it does for a *net.TCPConn.
func (c *conn) SetLinger(seconds int) error {
	c.reset.Store(seconds == 0)
	return nil
}

func (c *conn) Close() error {
	if c.reset.Load() {
		c.end(syscall.ECONNRESET)
	} else {
		c.end(io.EOF)
	}
	return nil
}

// end closes c. The peer reads what is buffered and then gets err.
func (c *conn) end(err error) {
	c.in.change(func(p *pipe) {
		p.buffer = byteQueue{}
		p.reader.err = net.ErrClosed
		p.writer.fail(syscall.EPIPE)
	})
	c.out.change(func(p *pipe) {
		p.writer.err = net.ErrClosed
		p.reader.fail(err)
	})
}

func (c *conn) LocalAddr() net.Addr  { return net.TCPAddrFromAddrPort(c.local) }
func (c *conn) RemoteAddr() net.Addr { return net.TCPAddrFromAddrPort(c.remote) }

func (c *conn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

func (c *conn) SetReadDeadline(t time.Time) error {
	c.in.change(func(p *pipe) { p.reader.deadline = t })
	return nil
}

func (c *conn) SetWriteDeadline(t time.Time) error {
	c.out.change(func(p *pipe) { p.writer.deadline = t })
	return nil
}

// pipe is one direction of a connection.
type pipe struct {
	latency time.Duration
	limit   int

	mu             sync.Mutex // guards the fields below
	changed        sync.Cond
	buffer         byteQueue
	inFlight       bool // the buffer was empty less than latency ago, and cannot be read yet
	reader, writer side
	writing        bool // a write is in progress; concurrent writes do not interleave
}

// side is the state of a pipe's reader or writer.
type side struct {
	err      error
	deadline time.Time
}

func (s *side) fail(err error) {
	if s.err == nil {
		s.err = err
	}
}

func newPipe(n *Network) *pipe {
	p := &pipe{latency: n.Latency, limit: cmp.Or(n.Buffer, math.MaxInt)}
	p.changed.L = &p.mu
	return p
}

func (p *pipe) change(f func(*pipe)) {
	p.mu.Lock()
	defer p.mu.Unlock()
	f(p)
	p.changed.Broadcast()
}

// await blocks until ready returns true, s fails or its deadline passes. p.mu is held.
func (p *pipe) await(s *side, ready func() bool) error {
	for {
		switch {
		case s.err != net.ErrClosed && !s.deadline.IsZero() && !time.Now().Before(s.deadline):
			return os.ErrDeadlineExceeded
		case ready():
			return nil
		case s.err != nil && !(s == &p.reader && p.buffer.size > 0):
			return s.err
		case s.deadline.IsZero():
			p.changed.Wait()
		default:
			timer := time.AfterFunc(time.Until(s.deadline), func() { p.change(func(*pipe) {}) })
			p.changed.Wait()
			timer.Stop()
		}
	}
}

func (p *pipe) read(b []byte) (int, error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.await(&p.reader, func() bool { return p.buffer.size > 0 && !p.inFlight }); err != nil {
		return 0, err
	}
	p.changed.Broadcast()
	return p.buffer.read(b), nil
}

func (p *pipe) write(b []byte) (n int, err error) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if err := p.await(&p.writer, func() bool { return !p.writing }); err != nil {
		return 0, err
	}
	p.writing = true
	for n < len(b) && err == nil {
		if err = p.await(&p.writer, func() bool { return p.writer.err == nil && p.buffer.size < p.limit }); err == nil {
			if p.buffer.size == 0 && p.latency > 0 {
				p.inFlight = true
				time.AfterFunc(p.latency, func() { p.change(func(p *pipe) { p.inFlight = false }) })
			}
			m := min(len(b)-n, p.limit-p.buffer.size)
			p.buffer.write(b[n:][:m])
			n += m
			p.changed.Broadcast()
		}
	}
	p.writing = false
	p.changed.Broadcast()
	return n, err
}
