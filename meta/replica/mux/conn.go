package mux

import (
	"net"
	"sync"

	"strake/internal/network"
)

// peekedConn is a connection whose first byte was read ahead.
type peekedConn struct {
	net.Conn
	mux     *Mux
	first   byte
	unread  bool // first has not been returned yet; used only by the reader
	toAdmit int  // bytes to read before the peer is admitted; used only by the reader
}

// Read returns the first byte, then the rest of the stream.
func (c *peekedConn) Read(p []byte) (int, error) {
	if !c.unread || len(p) == 0 {
		n, err := c.Conn.Read(p)
		if c.toAdmit > 0 {
			c.toAdmit -= n
			if c.toAdmit <= 0 {
				network.Admit(c)
			}
		}
		return n, err
	}
	p[0], c.unread = c.first, false
	return 1, nil
}

// NetConn returns the underlying connection, which identifies the peer.
func (c *peekedConn) NetConn() net.Conn { return c.Conn }

// Close closes the connection.
func (c *peekedConn) Close() error {
	c.mux.forget(c.Conn)
	return c.Conn.Close()
}

// subListener is the listener for one protocol.
type subListener struct {
	mux    *Mux
	conns  chan net.Conn // hand-off from route to Accept
	closed chan struct{}
	once   sync.Once
}

func newSubListener(m *Mux) *subListener {
	return &subListener{mux: m, conns: make(chan net.Conn), closed: make(chan struct{})}
}

// offer hands conn to Accept, or closes it if the listener is closed first.
func (l *subListener) offer(conn net.Conn) {
	select {
	case l.conns <- conn:
	case <-l.closed:
		conn.Close()
	case <-l.mux.closed:
		conn.Close()
	}
}

// Accept implements net.Listener.
func (l *subListener) Accept() (net.Conn, error) {
	select {
	case c := <-l.conns:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	case <-l.mux.closed:
		return nil, net.ErrClosed
	}
}

// Close closes this listener. The port stays open for the other protocol.
func (l *subListener) Close() error {
	l.once.Do(func() { close(l.closed) })
	return nil
}

// Addr returns the shared address.
func (l *subListener) Addr() net.Addr { return l.mux.below.Addr() }
