package hardware

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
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
	sw             *Switch
	rate           atomic.Int64
	in, out        timeline
	sent, received atomic.Int64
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
	h.sw.mu.Lock()
	defer h.sw.mu.Unlock()
	inner, err := h.sw.network.Dial(ctx, address) // It never waits.
	if err != nil {
		return nil, err
	}
	l := h.sw.listeners[address]
	l.callers = append(l.callers, h)
	return &conn{Conn: inner, local: h, remote: l.host}, nil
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
	return &conn{Conn: inner, local: l.host, remote: caller}, nil
}

// conn is one end of a connection.
type conn struct {
	net.Conn
	local, remote *Host
}

// Read returns one piece, once it has crossed both links. Neither a deadline nor Close cuts that short.
func (c *conn) Read(p []byte) (int, error) {
	n, err := c.Conn.Read(p[:min(len(p), c.local.piece(), c.remote.piece())])
	if n == 0 {
		return 0, err
	}
	sending := c.remote.out.reserve(Rate(c.remote.rate.Load()).timeFor(n))
	receiving := c.local.in.reserve(Rate(c.local.rate.Load()).timeFor(n))
	time.Sleep(max(sending, receiving, c.local.sw.connectionRate.timeFor(n)))
	c.remote.sent.Add(int64(n))
	c.local.received.Add(int64(n))
	return n, err
}

// piece returns how many bytes of one connection the host's link moves at a time.
func (h *Host) piece() int {
	rate := h.rate.Load()
	if rate == 0 {
		return largestPiece
	}
	return min(max(int(float64(rate)*pieceTime.Seconds()), smallestPiece), largestPiece)
}
