package hardware

import (
	"context"
	"net"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/network/memnet"
)

// A piece is the unit of transfer. Its size is what the slower link moves in pieceTime, clamped between a
// jumbo frame and TCP's largest batch.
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
	// Queued, if it is set before the first Dial, gives the link a deep queue. Each connection keeps up to
	// this many bytes in the queue.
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

// piece returns how many bytes of one connection the host's link moves at a time.
func (h *Host) piece() int {
	rate := h.rate.Load()
	if rate == 0 {
		return largestPiece
	}
	return min(max(int(float64(rate)*pieceTime.Seconds()), smallestPiece), largestPiece)
}

// Pause delays what the host sends for some time, as a wait for retransmissions would.
func (h *Host) Pause(d time.Duration) { h.out.reserve(d) }

// Freeze delays what the host sends and receives for some time. To others, it looks like a stopped process.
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
