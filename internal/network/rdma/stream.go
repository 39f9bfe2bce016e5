package rdma

import (
	"net"
	"time"
)

// Read implements net.Conn.
func (c *Conn) Read(p []byte) (int, error) {
	if err := c.AwaitData(); err != nil {
		return 0, err
	}
	return c.TryReadv([][]byte{p})
}

// Write implements net.Conn.
func (c *Conn) Write(p []byte) (int, error) {
	rest, err := c.writev(net.Buffers{p})
	if len(rest) > 0 {
		return len(p) - len(rest[0]), err
	}
	return len(p), err
}

// Writev writes all pieces. It may change the list.
func (c *Conn) Writev(pieces net.Buffers) error {
	_, err := c.writev(pieces)
	return err
}

func (c *Conn) writev(pieces net.Buffers) (rest net.Buffers, err error) {
	for pieces = Skip(pieces, 0); len(pieces) > 0 && err == nil; {
		if err = c.AwaitRoom(); err == nil {
			var n int
			n, err = c.TryWritev(pieces)
			pieces = Skip(pieces, n)
		}
	}
	return pieces, err
}

// Skip removes the first n bytes from a list, and any empty pieces that follow them. It changes the list.
func Skip(pieces net.Buffers, n int) net.Buffers {
	for ; len(pieces) > 0 && n >= len(pieces[0]); pieces = pieces[1:] {
		n -= len(pieces[0])
	}
	if n > 0 {
		pieces[0] = pieces[0][n:]
	}
	return pieces
}

// LocalAddr returns the local address of the TCP connection.
func (c *Conn) LocalAddr() net.Addr { return c.tcp.LocalAddr() }

// RemoteAddr returns the remote address of the TCP connection.
func (c *Conn) RemoteAddr() net.Addr { return c.tcp.RemoteAddr() }

// SetDeadline implements net.Conn.
func (c *Conn) SetDeadline(t time.Time) error {
	c.SetReadDeadline(t)
	return c.SetWriteDeadline(t)
}

// SetReadDeadline implements net.Conn.
func (c *Conn) SetReadDeadline(t time.Time) error { return c.setDeadline(&c.in, t) }

// SetWriteDeadline implements net.Conn.
func (c *Conn) SetWriteDeadline(t time.Time) error { return c.setDeadline(&c.out, t) }

func (c *Conn) setDeadline(d *direction, t time.Time) error {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.closed {
		return net.ErrClosed
	}
	d.setDeadline(t)
	return nil
}

// setDeadline also wakes the goroutines that wait. Conn.mu is held.
func (d *direction) setDeadline(t time.Time) {
	d.deadline = t
	if d.timer != nil {
		d.timer.Stop()
	}
	if wait := time.Until(t); wait > 0 {
		d.timer = time.AfterFunc(wait, func() {
			d.changed.L.Lock()
			defer d.changed.L.Unlock()
			d.changed.Broadcast()
		})
	}
	d.changed.Broadcast()
}
