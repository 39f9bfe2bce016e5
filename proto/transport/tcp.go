package transport

import (
	"cmp"
	"context"
	"net"
	"time"

	"strake/internal/cpuyield"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/internal/network/rdma"
	"strake/proto/frame"
	"strake/proto/tlsconn"
)

const (
	// DefaultWindow is how many payload bytes a connection has in flight in each
	// direction: 10 Gbit/s times 13 ms.
	DefaultWindow = 16 << 20
	// DefaultIdle is how long a connection without calls stays open, at least.
	DefaultIdle = 60 * time.Second
)

// Settings configures a TCP transport. The zero value selects the defaults.
type Settings struct {
	Window int           // payload bytes in flight in each direction
	Idle   time.Duration // a connection closes after one to two times this without calls
	// Yield is notified when a reply has Quick set, and large transfers then yield the CPU. It may be nil.
	Yield *cpuyield.Yielder
	// IgnoreQuick keeps replies from triggering Yield. A chunk server sets it, because only its own devices
	// should make it yield.
	IgnoreQuick bool
	// RDMA, if set, is used to upgrade connections to RDMA. NewTCP defaults to the policy's.
	RDMA *rdma.Host
}

// TCP is the transport whose connections begin on TCP. Safe for concurrent use.
type TCP struct {
	dial     func(ctx context.Context, addr string) (net.Conn, error)
	settings Settings
	link     func(net.Conn) link // newLink, except in tests
	counters counters
}

// NewTCP returns a TCP transport.
func NewTCP(policy network.Policy, s Settings) *TCP {
	s.RDMA = cmp.Or(s.RDMA, policy.RDMA)
	return NewTCPOver(Dialer(policy), s)
}

// Dialer returns the function that connects to chunk servers' data addresses.
func Dialer(policy network.Policy) func(ctx context.Context, addr string) (net.Conn, error) {
	policy = policy.ConnectWithin(connectWait)
	return func(ctx context.Context, addr string) (net.Conn, error) {
		return policy.DialServer(ctx, addr, identity.Chunk)
	}
}

// NewTCPOver returns a TCP transport whose connections come from dial.
func NewTCPOver(dial func(ctx context.Context, addr string) (net.Conn, error), s Settings) *TCP {
	if s.Window <= 0 {
		s.Window = DefaultWindow
	}
	if s.Idle <= 0 {
		s.Idle = DefaultIdle
	}
	return &TCP{dial: dial, settings: s, link: func(c net.Conn) link { return newLink(c, s.Yield) }}
}

// Dial connects and sends the hello.
func (t *TCP) Dial(ctx context.Context, addr string, hello frame.HelloBody) (Conn, error) {
	raw, err := t.dial(ctx, addr)
	if err != nil {
		return nil, err
	}
	if err := tlsconn.AwaitCleartext(ctx, raw); err != nil {
		raw.Close()
		return nil, errs.As(err, errs.Unavailable, "handshake with %s", addr)
	}
	r := &route{host: t.settings.RDMA, why: t.settings.RDMA.Disabled(), class: hello.Class}
	helloSent, peer := r.why == nil, frame.HelloReply{}
	if helloSent {
		if raw, peer, err = t.upgrade(ctx, raw, addr, hello, r); err != nil {
			return nil, err
		}
	}
	r.closed = rdma.Dialed.Add(addr, r.why)
	c := newConn(t.link(raw), addr, r, t.settings, &t.counters)
	c.recv.marker, c.peer = network.NewMarker(raw), peer
	c.recv.window, c.recv.pacer = network.NewReceiveWindow(raw), network.NewPacer(raw)
	if _, encrypted := c.link.(*tlsLink); encrypted {
		c.keyLifetime = keyLifetime
	}
	if helloSent {
		return c, nil
	}
	if err := c.hello(ctx, helloHeader(raw, hello), hello); err != nil {
		c.Close()
		return nil, err
	}
	return c, nil
}

// Counters returns the totals over all connections of this transport.
func (t *TCP) Counters() Counters { return t.counters.read() }

// helloHeader returns the header of a connection's first call.
func helloHeader(c net.Conn, body frame.HelloBody) frame.Request {
	window := network.NewReceiveWindow(c)
	return frame.Request{Kind: frame.Hello, Class: body.Class, Tenant: body.Tenant, LimitsWindow: window.CanLimit(), Successor: body.Successor}
}

// hello is the first call of every connection.
func (c *conn) hello(ctx context.Context, header frame.Request, body frame.HelloBody) error {
	done := make(chan struct{})
	call := &Call{Request: header, Meta: body.AppendTo(nil), Done: func(*Call) { close(done) }}
	if err := c.Submit(call); err != nil {
		return err
	}
	select {
	case <-done:
	case <-ctx.Done():
		c.Cancel(call)
		return errs.Wrap(ctx.Err(), "handshake with %s", c.addr)
	}
	if call.Err != nil {
		return errs.Wrap(call.Err, "handshake with %s", c.addr)
	}
	peer, err := frame.DecodeHelloReply(call.ReplyMeta)
	if err != nil {
		return errs.As(err, errs.Unavailable, "handshake with %s", c.addr)
	}
	c.peer = peer
	return nil
}
