package memnet

import (
	"context"
	"net"
	"net/netip"
	"sync"
	"syscall"
	"time"
)

const (
	// firstPort is the first port that the network assigns. It never assigns one twice.
	firstPort = 20000
	// backlog bounds the connections that a listener has not accepted yet.
	backlog = 1024
)

// Network implements network.Network. Addresses are IP:PORT. Set its fields before the
// first Dial. It is safe for concurrent use.
type Network struct {
	// Latency delays the bytes of each direction of a connection. Without it a loop of
	// requests never blocks a bubble, so fake time stands still.
	Latency time.Duration
	// Buffer bounds the unread bytes of each direction. With 0, a write never blocks.
	Buffer int

	mu        sync.Mutex
	listeners map[netip.AddrPort]*listener // guarded by mu
	nextPort  uint16                       // guarded by mu
}

// New returns a network without listeners.
func New() *Network {
	return &Network{listeners: map[netip.AddrPort]*listener{}, nextPort: firstPort}
}

// Reserve returns a loopback address that the network will not assign again.
func (n *Network) Reserve() string {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.assign(netip.AddrFrom4([4]byte{127, 0, 0, 1})).String()
}

func (n *Network) assign(ip netip.Addr) netip.AddrPort {
	n.nextPort++
	return netip.AddrPortFrom(ip, n.nextPort-1)
}

// Listen fails with syscall.EADDRINUSE if the address has a listener.
func (n *Network) Listen(_ context.Context, address string) (net.Listener, error) {
	addr, err := netip.ParseAddrPort(address)
	if err != nil {
		return nil, &net.OpError{Op: "listen", Net: "tcp", Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	if addr.Port() == 0 {
		addr = n.assign(addr.Addr())
	}
	if n.listeners[addr] != nil {
		return nil, opError("listen", addr, syscall.EADDRINUSE)
	}
	l := &listener{network: n, addr: addr, pending: make(chan *conn, backlog)}
	n.listeners[addr] = l
	return l, nil
}

// Dial fails with syscall.ECONNREFUSED if the address has no listener, or its backlog is full.
func (n *Network) Dial(ctx context.Context, address string) (net.Conn, error) {
	addr, err := netip.ParseAddrPort(address)
	if err == nil {
		err = ctx.Err()
	}
	if err != nil {
		return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	l := n.listeners[addr]
	if l == nil || len(l.pending) == backlog {
		return nil, opError("dial", addr, syscall.ECONNREFUSED)
	}
	client, server := newPair(netip.AddrPortFrom(addr.Addr(), 1), addr, n)
	l.pending <- server
	return client, nil
}

type listener struct {
	network *Network
	addr    netip.AddrPort
	pending chan *conn // sent to and closed under network.mu
}

func (l *listener) Accept() (net.Conn, error) {
	if c, ok := <-l.pending; ok {
		return c, nil
	}
	return nil, opError("accept", l.addr, net.ErrClosed)
}

// Close resets the connections that were not accepted.
func (l *listener) Close() error {
	l.network.mu.Lock()
	defer l.network.mu.Unlock()
	if l.network.listeners[l.addr] != l {
		return opError("close", l.addr, net.ErrClosed)
	}
	delete(l.network.listeners, l.addr)
	close(l.pending)
	for c := range l.pending {
		c.end(syscall.ECONNRESET)
	}
	return nil
}

func (l *listener) Addr() net.Addr { return net.TCPAddrFromAddrPort(l.addr) }

func opError(op string, addr netip.AddrPort, err error) error {
	return &net.OpError{Op: op, Net: "tcp", Addr: net.TCPAddrFromAddrPort(addr), Err: err}
}
