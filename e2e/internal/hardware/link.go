package hardware

import (
	"context"
	"errors"
	"net"
	"sync"
	"sync/atomic"
	"syscall"
	"time"

	"strake/internal/network/memnet"
)

// A piece is what the slower link moves in pieceTime, between a jumbo frame and TCP's largest batch.
const (
	pieceTime     = 4 * time.Millisecond
	smallestPiece = 8 << 10
	largestPiece  = 64 << 10
)

// Switch connects hosts. Every user of its network must go through one of them.
type Switch struct {
	network        *memnet.Network
	connectionRate Rate

	mu        sync.Mutex
	listeners map[string]*listener // by address; guarded by mu
}

// NewSwitch returns a switch whose connections each move at most connectionRate in a direction.
func NewSwitch(network *memnet.Network, connectionRate Rate) *Switch {
	return &Switch{network: network, connectionRate: connectionRate, listeners: map[string]*listener{}}
}

// Host is a machine's view of the network. It implements network.Network, and is safe for concurrent use.
type Host struct {
	// Source, if it is set before the first Dial, is the address that peers see.
	Source net.Addr
	// Queued, if it is set before the first Dial, gives the link a deep queue. Each connection keeps up to so many bytes in it.
	Queued int

	sw             *Switch
	rate           atomic.Int64
	in, out        timeline
	sent, received atomic.Int64
	fault          atomic.Pointer[Fault]
}

// AddHost attaches a machine with a link.
func (s *Switch) AddHost(link Rate) *Host {
	h := &Host{sw: s}
	h.SetRate(link)
	return h
}

// SetRate changes the speed of the host's link.
func (h *Host) SetRate(link Rate) { h.rate.Store(int64(link)) }

// Pause holds up what the host sends for some time, as a wait for retransmissions would.
func (h *Host) Pause(d time.Duration) { h.out.reserve(d) }

// Freeze holds up what the host sends and receives for some time. To others, it looks like a stopped process.
func (h *Host) Freeze(d time.Duration) {
	h.in.reserve(d)
	h.out.reserve(d)
}

// Sent returns the bytes that have left the host.
func (h *Host) Sent() int64 { return h.sent.Load() }

// Received returns the bytes that have reached the host.
func (h *Host) Received() int64 { return h.received.Load() }

// Listen listens on an address of the switch's network.
func (h *Host) Listen(ctx context.Context, address string) (net.Listener, error) {
	h.sw.mu.Lock()
	defer h.sw.mu.Unlock()
	inner, err := h.sw.network.Listen(ctx, address)
	if err != nil {
		return nil, err
	}
	l := &listener{Listener: inner, host: h}
	h.sw.listeners[inner.Addr().String()] = l
	return l, nil
}

// Dial connects to a listener of any host.
func (h *Host) Dial(ctx context.Context, address string) (net.Conn, error) {
	if err := h.connect(ctx, address); err != nil {
		return nil, err
	}
	h.sw.mu.Lock()
	defer h.sw.mu.Unlock()
	inner, err := h.sw.network.Dial(ctx, address) // It never waits.
	if err != nil {
		return nil, err
	}
	l := h.sw.listeners[address]
	l.callers = append(l.callers, h)
	return newConn(inner, h, l.host, route{h, l.host, address}), nil
}

type listener struct {
	net.Listener
	host *Host
	// callers has the host of each connection that is not accepted yet, in order. Switch.mu guards it.
	callers []*Host
}

func (l *listener) Accept() (net.Conn, error) {
	inner, err := l.Listener.Accept()
	if err != nil {
		return nil, err
	}
	l.host.sw.mu.Lock()
	defer l.host.sw.mu.Unlock()
	caller := l.callers[0]
	l.callers = l.callers[1:]
	return newConn(inner, l.host, caller, route{caller, l.host, l.Addr().String()}), nil
}

// conn is one end of a connection.
type conn struct {
	net.Conn
	local, remote *Host
	route         route
	// ended is closed by end, when the connection is closed or a write has failed.
	ended chan struct{}
	end   func()
}

func newConn(inner net.Conn, local, remote *Host, r route) net.Conn {
	ended := make(chan struct{})
	c := &conn{Conn: inner, local: local, remote: remote, route: r, ended: ended, end: sync.OnceFunc(func() { close(ended) })}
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

// Read returns one piece, once it has crossed both links. A deadline does not cut that short.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), c.local.piece(), c.remote.piece())])
	if n == 0 {
		return 0, err
	}
	if err := c.route.deliver(n, c.ended); err != nil {
		c.Close()
		return 0, err
	}
	select {
	case <-time.After(c.reserve(n)):
	case <-c.ended:
	}
	c.remote.sent.Add(int64(n))
	c.local.received.Add(int64(n))
	return n, err
}

// reserve queues a piece on both links, and returns how long it takes to arrive.
func (c *conn) reserve(n int) time.Duration {
	sending := c.remote.out.reserve(Rate(c.remote.rate.Load()).timeFor(n))
	receiving := c.local.in.reserve(Rate(c.local.rate.Load()).timeFor(n))
	return max(sending, receiving, c.local.sw.connectionRate.timeFor(n))
}

// piece returns how many bytes of one connection the host's link moves at a time.
func (h *Host) piece() int {
	rate := h.rate.Load()
	if rate == 0 {
		return largestPiece
	}
	return min(max(int(float64(rate)*pieceTime.Seconds()), smallestPiece), largestPiece)
}

func (c *conn) RemoteAddr() net.Addr {
	if c.remote.Source != nil {
		return c.remote.Source
	}
	return c.Conn.RemoteAddr()
}
