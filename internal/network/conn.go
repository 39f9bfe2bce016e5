package network

import (
	"io"
	"net"
	"sync"
	"sync/atomic"
	"syscall"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network/rdma"
)

// Conn is a connection whose peer is known. Close the Conn, not what Raw returns.
type Conn struct {
	net.Conn      // the TLS connection, or else socket
	socket        *socket
	peer          identity.Peer
	refusal       error           // why the peer is anonymous
	anonymousCall <-chan struct{} // closed when an anonymous peer's last call has ended
	listener      *listener       // nil means it was dialed

	mu      sync.Mutex
	unwatch func() // guarded by mu; nil means no certificate is watched
	closed  bool   // guarded by mu
}

func newConn(raw net.Conn) *Conn {
	s := &socket{Conn: raw}
	s.budget.Store(unlimited)
	return &Conn{Conn: s, socket: s}
}

// ConnOf returns the Conn that c is or wraps, or nil. A wrapper has a method NetConn, as
// tls.Conn does.
func ConnOf(c net.Conn) *Conn {
	for {
		switch v := c.(type) {
		case *Conn:
			return v
		case interface{ NetConn() net.Conn }:
			c = v.NetConn()
		default:
			return nil
		}
	}
}

// Peer returns the identity of the other end of a connection from ListenFor, DialServer or
// StartTLS. For an anonymous peer the error, Unauthenticated, says why. The peer of any other
// connection is unrestricted unless the policy requires TLS.
func (p Policy) Peer(c net.Conn) (identity.Peer, error) {
	if conn := ConnOf(c); conn != nil {
		return conn.peer, conn.refusal
	}
	return p.plaintextPeer()
}

func (p Policy) plaintextPeer() (identity.Peer, error) {
	if p.RequiresTLS() {
		return p.Credentials.Verify(nil, 0)
	}
	return identity.Peer{Identity: identity.Unrestricted()}, nil
}

// Encrypted reports whether c uses TLS.
func Encrypted(c net.Conn) bool {
	conn := ConnOf(c)
	return conn != nil && conn.Conn != net.Conn(conn.socket)
}

// Raw returns the connection beneath TLS and the limits: a *net.TCPConn, unless the policy
// has a Network or the connection has moved to RDMA. Revoking the peer closes it too.
func Raw(c net.Conn) net.Conn {
	conn := ConnOf(c)
	switch {
	case conn == nil:
		return c
	case len(conn.socket.ahead) > 0:
		return conn.socket
	}
	return conn.socket.current()
}

// Redirect makes an encrypted connection move its ciphertext through wire, which uses Raw. No
// other goroutine may be reading or writing.
func Redirect(c net.Conn, wire io.ReadWriter) { ConnOf(c).socket.wire = wire }

// Admit lifts the limits on an accepted connection. A server calls it once the peer has
// completed the protocol's own handshake. It does nothing for an anonymous peer.
func Admit(c net.Conn) {
	if conn := ConnOf(c); conn != nil && conn.refusal == nil && conn.socket.budget.Load() != unlimited {
		conn.listener.admit(conn)
	}
}

// Close closes the socket. It sends no TLS alert, which could block: all protocols on top
// frame their own messages.
func (c *Conn) Close() error {
	c.mu.Lock()
	unwatch := c.unwatch
	c.unwatch, c.closed = nil, true
	c.mu.Unlock()
	if unwatch != nil {
		unwatch()
	}
	if c.listener != nil {
		c.listener.forget(c)
	}
	return c.socket.Close()
}

// watch ends the connection when its peer is no longer trusted.
func (c *Conn) watch(credentials *identity.Credentials) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if !c.closed {
		c.unwatch = credentials.Watch(c.peer, c.socket.shutdown)
	}
}

// unlimited is the budget of a connection that was admitted or dialed.
const unlimited = -1

// socket counts what a peer sends before it is admitted.
type socket struct {
	net.Conn
	budget atomic.Int64              // bytes that may still be read
	ahead  []byte                    // bytes that peek had to consume; used only by the reader
	wire   io.ReadWriter             // see Redirect; may be nil
	moved  atomic.Pointer[rdma.Conn] // see Move
}

func (s *socket) Write(p []byte) (int, error) {
	if s.wire != nil {
		return s.wire.Write(p)
	}
	return s.Conn.Write(p)
}

func (s *socket) Read(p []byte) (int, error) {
	if s.wire != nil {
		return s.wire.Read(p)
	}
	if len(s.ahead) > 0 {
		n := copy(p, s.ahead)
		s.ahead = s.ahead[n:]
		return n, nil
	}
	budget := s.budget.Load()
	if budget == unlimited {
		return s.Conn.Read(p)
	}
	if budget == 0 {
		return 0, errs.New(errs.Unauthenticated, "", "the peer sent too much without authenticating")
	}
	n, err := s.Conn.Read(p[:min(int64(len(p)), budget)])
	s.budget.CompareAndSwap(budget, budget-int64(n)) // unless it was admitted meanwhile
	return n, err
}

// peek waits for the first byte and leaves it to be read.
func (s *socket) peek() (byte, error) {
	first := make([]byte, 1)
	n, err := 0, error(nil)
	if raw := s.rawConn(); raw != nil {
		err = raw.Read(func(fd uintptr) (done bool) {
			var failed error
			n, _, failed = unix.Recvfrom(int(fd), first, unix.MSG_PEEK|unix.MSG_DONTWAIT)
			return failed != unix.EAGAIN
		})
	} else {
		n, err = s.Conn.Read(first)
		if n == 1 {
			s.ahead = first
		}
	}
	if err == nil && n != 1 {
		err = net.ErrClosed
	}
	return first[0], err
}

// shutdown ends the connection without waiting for its users, which then close it.
func (s *socket) shutdown() {
	if raw := s.rawConn(); raw != nil {
		_ = raw.Control(func(fd uintptr) { _ = unix.Shutdown(int(fd), unix.SHUT_RDWR) }) // fails only if it has ended
	}
	go s.Close() // after a shutdown, Linux still delivers the bytes that are queued
}

func (s *socket) rawConn() syscall.RawConn {
	if c, ok := s.Conn.(syscall.Conn); ok {
		if raw, err := c.SyscallConn(); err == nil {
			return raw
		}
	}
	return nil
}
