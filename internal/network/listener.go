package network

import (
	"context"
	"net"
	"runtime"
	"slices"
	"sync"
	"time"

	"golang.org/x/sys/unix"
)

// The limits on pending connections, which are those that were accepted but not admitted.
const (
	pendingTimeout = 10 * time.Second
	pendingBytes   = 16 << 10 // bytes that the peer may send; a handshake takes 3 to 10 KiB
	maxPending     = 1024     // of one listener; one source may have a quarter
	// evictionPace slows a full listener down to 4,000 connections a second, so that a burst
	// of clients has time for its handshakes.
	evictionPace = 250 * time.Microsecond
	// acceptPause is the wait after a failed accept, usually for lack of descriptors.
	acceptPause = 10 * time.Millisecond
)

// Protocol says how the connections of a listener begin.
type Protocol int

const (
	// Private connections begin with TLS if the policy requires it, and may begin with TLS if the policy
	// has credentials. Accept never returns an anonymous peer.
	Private Protocol = iota
	// Public is Private, except that Accept also returns anonymous peers. It is for gRPC,
	// where ServerOptions authorizes each call.
	Public
	// ServerFirst connections begin in plaintext, and Accept does not wait for the peer. If
	// the policy requires TLS, the peer is anonymous until StartTLS.
	ServerFirst
)

// Port configures a listener.
type Port struct {
	Protocol Protocol
	MaxConns int // admitted at once; 0 means no limit
}

// ListenFor is Listen for a daemon's port. It may leave loopback if the policy has
// credentials. Its connections are of type *Conn.
//
// A connection is pending until its peer has shown a valid certificate, or the server calls
// Admit. Pending connections are limited in time, bytes and number, and the oldest of the
// busiest source makes room for a new one. Port scanners and leaked sockets can therefore
// neither lock clients out nor use up the process's descriptors.
func (p Policy) ListenFor(ctx context.Context, addr string, port Port) (net.Listener, error) {
	open := p
	open.Insecure = p.Insecure || p.Credentials != nil
	below, err := open.Listen(ctx, addr)
	if err != nil {
		return nil, err
	}
	return p.newListener(below, port, pendingLimit()), nil
}

// pendingLimit leaves most of the open-file limit to real work; a process has up to three
// listeners.
func pendingLimit() int {
	var files unix.Rlimit
	if unix.Getrlimit(unix.RLIMIT_NOFILE, &files) != nil {
		return maxPending
	}
	return int(min(max(files.Cur/16, 8), maxPending))
}

type listener struct {
	net.Listener
	policy           Policy
	port             Port
	limit, perSource int
	ready            chan net.Conn
	closed           chan struct{}
	start            sync.Once
	done             sync.WaitGroup

	mu       sync.Mutex
	pending  []*pending         // guarded by mu: oldest first
	sources  map[string]int     // guarded by mu: how many of them each host has
	admitted map[*Conn]struct{} // guarded by mu
	closing  bool               // guarded by mu
}

type pending struct {
	conn    *Conn
	source  string
	since   time.Time
	timeout *time.Timer
}

func (p Policy) newListener(below net.Listener, port Port, limit int) *listener {
	return &listener{Listener: below, policy: p, port: port, limit: limit, perSource: max(limit/4, 4),
		ready: make(chan net.Conn), closed: make(chan struct{}), sources: map[string]int{}, admitted: map[*Conn]struct{}{}}
}

// Accept implements net.Listener.
func (l *listener) Accept() (net.Conn, error) {
	l.start.Do(func() { l.done.Go(l.run) })
	select {
	case c := <-l.ready:
		return c, nil
	case <-l.closed:
		return nil, net.ErrClosed
	}
}

// Close closes the listener and its pending connections.
func (l *listener) Close() error {
	l.mu.Lock()
	if !l.closing {
		l.closing = true
		close(l.closed)
	}
	list := slices.Clone(l.pending)
	l.mu.Unlock()
	for _, p := range list {
		p.conn.Close()
	}
	err := l.Listener.Close()
	l.start.Do(func() {}) // no Accept may start run from here on
	l.done.Wait()
	return err
}

func (l *listener) run() {
	for {
		raw, err := l.Listener.Accept()
		if err != nil {
			select {
			case <-l.closed:
				return
			case <-time.After(acceptPause):
				l.makeRoom("", 1)
				continue
			}
		}
		source, _, _ := net.SplitHostPort(raw.RemoteAddr().String())
		l.makeRoom(source, l.limit)
		if c := l.hold(raw, source); c != nil {
			l.done.Go(func() { l.deliver(c) })
		}
		l.yieldIfBehind()
	}
}

// yieldIfBehind lets the pending handshakes run before the next connection is accepted. A crowd of clients then waits
// in the kernel's queue. If it were accepted at once, makeRoom would close connections in the middle of their
// handshakes, and the server's other work would wait for all of them. Idle connections delay nothing.
func (l *listener) yieldIfBehind() {
	l.mu.Lock()
	behind := len(l.pending) > runtime.GOMAXPROCS(0)
	l.mu.Unlock()
	if behind {
		runtime.Gosched()
	}
}

// makeRoom closes a pending connection if there are limit of them, or source has its share.
func (l *listener) makeRoom(source string, limit int) {
	victim := l.victim(source, limit)
	if victim == nil {
		return
	}
	time.Sleep(time.Duration(l.perSource)*evictionPace - time.Since(victim.since))
	l.evict(victim.conn)
}

func (l *listener) victim(source string, limit int) (victim *pending) {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.sources[source] >= l.perSource {
		return l.pending[slices.IndexFunc(l.pending, func(p *pending) bool { return p.source == source })]
	}
	if len(l.pending) < limit {
		return nil
	}
	return slices.MaxFunc(l.pending, func(a, b *pending) int { return l.sources[a.source] - l.sources[b.source] })
}

// hold makes a connection pending. It returns nil if the listener is closed.
func (l *listener) hold(raw net.Conn, source string) *Conn {
	l.mu.Lock()
	defer l.mu.Unlock()
	if l.closing {
		raw.Close()
		return nil
	}
	c := newConn(raw)
	c.listener = l
	c.socket.budget.Store(pendingBytes)
	l.pending = append(l.pending, &pending{c, source, time.Now(), time.AfterFunc(pendingTimeout, func() { l.evict(c) })})
	l.sources[source]++
	return c
}

// deliver hands a connection to Accept once its peer is known, or closes it.
func (l *listener) deliver(c *Conn) {
	if l.identify(c) == nil {
		select {
		case l.ready <- c:
			return
		case <-l.closed:
		}
	}
	c.Close()
}

func (l *listener) identify(c *Conn) error {
	c.peer, c.refusal = l.policy.plaintextPeer()
	if l.port.Protocol == ServerFirst {
		return nil
	}
	first, err := c.socket.peek()
	switch {
	case err != nil:
		return err
	case first == handshakeByte && l.policy.Credentials == nil:
		return net.ErrClosed
	case first == handshakeByte:
		return l.policy.serveTLS(context.Background(), c, l.port.Protocol)
	case l.port.Protocol == Public:
		return nil
	}
	return c.refusal
}

// evict closes a connection if it is still pending.
func (l *listener) evict(c *Conn) {
	l.mu.Lock()
	found := l.release(c)
	l.mu.Unlock()
	if found {
		c.Close()
	}
}

func (l *listener) admit(c *Conn) {
	l.mu.Lock()
	found := l.release(c)
	full := l.port.MaxConns > 0 && len(l.admitted) >= l.port.MaxConns
	if found && !full {
		l.admitted[c] = struct{}{}
		c.socket.budget.Store(unlimited)
	}
	l.mu.Unlock()
	if found && full {
		c.Close()
	}
}

func (l *listener) forget(c *Conn) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.release(c)
	delete(l.admitted, c)
}

// release removes a connection from the pending ones, and reports whether it was there.
// l.mu is held.
func (l *listener) release(c *Conn) bool {
	i := slices.IndexFunc(l.pending, func(p *pending) bool { return p.conn == c })
	if i < 0 {
		return false
	}
	p := l.pending[i]
	p.timeout.Stop()
	l.pending = slices.Delete(l.pending, i, i+1)
	l.sources[p.source]--
	if l.sources[p.source] == 0 {
		delete(l.sources, p.source)
	}
	return true
}
