package transport

import (
	"context"
	"time"

	"strake/internal/network"
)

const (
	// replaceCheck is how often a lane with an outdated connection checks whether to replace it.
	replaceCheck = time.Second
	// keyLifetime is the number of bytes after which an encrypted connection is replaced, because
	// crypto/tls never changes its keys. RFC 8446 allows AES-GCM about 360 GiB. This leaves time to replace
	// it before 128 GiB.
	keyLifetime = 96 << 30
)

// keysExpired reports whether the connection has carried keyLifetime bytes under its TLS keys.
func (c *conn) keysExpired() bool {
	return c.keyLifetime > 0 && c.received.Load()+c.sent.Load() >= c.keyLifetime
}

// replacement is the state of a lane's switch to a new connection. Guarded by Pool.mu.
type replacement struct {
	due     time.Time
	cancel  func() // ends the dial in flight; nil means none
	next    Conn   // the new connection, which takes over when no call is in flight
	retired Conn   // the old connection, which is closed once it is idle
}

// refresh replaces a working connection that is outdated, without failing or delaying a call. It dials in
// the background, and switches when no call is in flight, so that calls stay in order. A busy connection
// may never have such a moment, so one with expired keys is retired at once, and finishes its calls. That is
// safe because a sync covers only appends that were answered. mu is held.
func (p *Pool) refresh(l *lane, key laneKey) {
	old, ok := l.conn.(*conn)
	if !ok {
		return
	}
	expired := old.keysExpired()
	if !expired && !old.route.outdated.Load() {
		return
	}
	switch r := &l.replacement; {
	case r.next != nil && r.next.Err() != nil:
		p.closeLater(r.next)
		r.next = nil
	case r.next != nil && (expired || old.calls.Load() == 0):
		p.closeLater(r.retired)
		l.conn, r.next, r.retired = r.next, nil, old
	case r.next == nil && r.cancel == nil && !time.Now().Before(r.due):
		r.due = time.Now().Add(replaceCheck)
		if expired || old.route.host.Due(key.addr) {
			p.dialReplacement(r, key, !expired)
		}
	}
}

// dialReplacement dials in the background. With forRDMA, it keeps the new connection only if that uses RDMA. mu is held.
func (p *Pool) dialReplacement(r *replacement, key laneKey, forRDMA bool) {
	ctx, cancel := context.WithTimeout(context.Background(), network.AttemptTimeout)
	if forRDMA {
		ctx = context.WithValue(ctx, retryKey{}, true)
	}
	r.cancel = cancel
	p.dials.Go(func() {
		defer cancel()
		hello := p.options.LaneHello(key.addr, key.lane)
		hello.Successor = true
		c, err := p.transport.Dial(ctx, key.addr, hello)
		p.mu.Lock()
		defer p.mu.Unlock()
		r.cancel = nil
		if err != nil {
			return
		}
		if (!forRDMA || c.(*conn).route.why == nil) && ctx.Err() == nil {
			r.next = c
		} else {
			p.closeLater(c)
		}
	})
}

// dropReplacement ends a lane's replacement. mu is held.
func (p *Pool) dropReplacement(l *lane) {
	r := &l.replacement
	if r.cancel != nil {
		r.cancel()
	}
	p.closeLater(r.next)
	p.closeLater(r.retired)
	r.next, r.retired = nil, nil
}

// closeLater closes c, which may be nil, on another goroutine. mu is held.
func (p *Pool) closeLater(c Conn) {
	if c != nil {
		p.dials.Go(func() { c.Close() })
	}
}
