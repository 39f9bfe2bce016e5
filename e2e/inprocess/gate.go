package inprocess

import (
	"context"
	"net"
	"sync"

	"strake/internal/network"
)

// gateBuffer is the size of a gate's copy buffer, in bytes.
const gateBuffer = 64 << 10

// gate is a TCP proxy for a server that may stop and restart. It accepts connections before the server's
// address is known, and forwards them once it is.
type gate struct {
	address string
	policy  network.Policy
	done    sync.WaitGroup

	mu       sync.Mutex
	listener net.Listener          // guarded by mu; nil while the gate is closed
	known    chan struct{}         // guarded by mu: closed when target is known, or the gate is closed
	target   string                // guarded by mu
	conns    map[net.Conn]struct{} // guarded by mu: both sides of all connections
	paused   chan struct{}         // guarded by mu: closed when the pause ends; nil means no pause
	held     int                   // guarded by mu: number of streams, per connection and direction, that the pause blocks
}

// newGate returns an open gate.
func newGate(c *Cell) (*gate, error) {
	address, err := c.reserve()
	if err != nil {
		return nil, err
	}
	g := &gate{address: address, policy: c.Policy, conns: map[net.Conn]struct{}{}}
	return g, g.open()
}

// open starts accepting connections. It does nothing if the gate is already open.
func (g *gate) open() error {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.listener != nil {
		return nil
	}
	l, err := g.policy.Listen(context.Background(), g.address)
	if err != nil {
		return err
	}
	g.listener, g.known = l, make(chan struct{})
	known := g.known
	g.done.Go(func() { g.accept(l, known) })
	return nil
}

// setTarget sets the server's address.
func (g *gate) setTarget(target string) {
	g.mu.Lock()
	defer g.mu.Unlock()
	g.target = target
	close(g.known)
	g.known = nil
}

// close breaks all connections and refuses new ones.
func (g *gate) close() {
	g.resume()
	g.mu.Lock()
	if g.listener != nil {
		g.listener.Close()
		g.listener = nil
	}
	if g.known != nil {
		close(g.known)
		g.known = nil
	}
	g.target = ""
	for c := range g.conns {
		reset(c)
	}
	g.mu.Unlock()
	g.done.Wait()
}

// pause blocks all traffic, in both directions, until resume or close.
func (g *gate) pause() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.paused == nil {
		g.paused = make(chan struct{})
	}
}

func (g *gate) resume() {
	g.mu.Lock()
	defer g.mu.Unlock()
	if g.paused != nil {
		close(g.paused)
		g.paused, g.held = nil, 0
	}
}

// holds reports whether a pause is holding back any bytes.
func (g *gate) holds() bool {
	g.mu.Lock()
	defer g.mu.Unlock()
	return g.held > 0
}

// sever breaks all connections but keeps accepting new ones. It also ends a pause, and the bytes that the
// pause held back are lost.
func (g *gate) sever() {
	g.mu.Lock()
	for c := range g.conns {
		reset(c)
	}
	g.mu.Unlock()
	g.resume()
}

// reset ends a connection as the death of a process does.
func reset(c net.Conn) {
	c.(interface{ SetLinger(int) error }).SetLinger(0)
	c.Close()
}

func (g *gate) accept(l net.Listener, known <-chan struct{}) {
	for {
		near, err := l.Accept()
		if err != nil {
			return
		}
		g.done.Go(func() { g.connect(l, near, known) })
	}
}

// connect forwards a connection to the server.
func (g *gate) connect(l net.Listener, near net.Conn, known <-chan struct{}) {
	<-known
	g.mu.Lock()
	target := g.target
	g.mu.Unlock()
	far, err := g.policy.Dial(context.Background(), target)
	if err != nil {
		near.Close()
		return
	}
	g.mu.Lock()
	if g.listener != l {
		g.mu.Unlock()
		near.Close()
		far.Close()
		return
	}
	g.conns[near], g.conns[far] = struct{}{}, struct{}{}
	g.mu.Unlock()
	g.done.Go(func() { g.copy(near, far) })
	g.copy(far, near)
}

// copy moves bytes until either side ends, then ends both.
func (g *gate) copy(to, from net.Conn) {
	buf := make([]byte, gateBuffer)
	for {
		n, err := from.Read(buf)
		g.mu.Lock()
		paused := g.paused
		if paused != nil && n > 0 {
			g.held++
		}
		g.mu.Unlock()
		if paused != nil {
			<-paused
		}
		if n > 0 {
			if _, werr := to.Write(buf[:n]); werr != nil {
				err = werr
			}
		}
		if err != nil {
			break
		}
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	for _, c := range []net.Conn{to, from} {
		c.Close()
		delete(g.conns, c)
	}
}
