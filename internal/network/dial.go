package network

import (
	"cmp"
	"context"
	"net"
	"net/netip"
	"time"

	"strake/internal/errs"
	"strake/internal/task"
)

// nextAddressAfter is the head start of each of a name's addresses over the next, as in net.Dialer (RFC 6555).
const nextAddressAfter = 300 * time.Millisecond

type dialFunc = func(context.Context, string) (net.Conn, error)

// Dial connects without TLS. Errors: Unavailable when the peer refuses or cannot be
// reached, Deadline or Canceled when ctx ends first, and Deadline after the limit of
// ConnectWithin. The message names the address.
func (p Policy) Dial(ctx context.Context, addr string) (net.Conn, error) {
	return p.dial(ctx, addr, ackTimeout)
}

// DialControl is Dial for calls to the metadata service, which are short and can be
// retried: it times out sooner on a peer that acknowledges nothing.
func (p Policy) DialControl(ctx context.Context, addr string) (net.Conn, error) {
	return p.dial(ctx, addr, controlAckTimeout)
}

func (p Policy) dial(ctx context.Context, addr string, timeout time.Duration) (net.Conn, error) {
	connect := within(p.connectLimit, p.network(timeout).Dial)
	if p.Network == nil { // Any other network has its own names.
		connect = hosts.byName(connect)
	}
	c, err := connect(ctx, addr)
	if err == nil {
		return c, nil
	}
	kind := errs.KindOf(ctx.Err())
	if _, late := err.(lateError); late {
		kind = cmp.Or(kind, errs.Deadline)
	}
	return nil, errs.As(err, cmp.Or(kind, errs.Unavailable), "connect to %s", addr)
}

// lateError is the error of a dial that has reached the limit of ConnectWithin.
type lateError struct{ error }

func (e lateError) Unwrap() error { return e.error }

// within limits the time of each dial, unless limit is 0.
func within(limit time.Duration, dial dialFunc) dialFunc {
	if limit == 0 {
		return dial
	}
	return func(ctx context.Context, addr string) (net.Conn, error) {
		ctx, cancel := context.WithTimeout(ctx, limit)
		defer cancel()
		c, err := dial(ctx, addr)
		if err != nil && task.Expired(ctx, task.Real) {
			return nil, lateError{err}
		}
		return c, err
	}
}

// byName extends a dialer of IP addresses to host names.
func (r *resolver) byName(dial dialFunc) dialFunc {
	return func(ctx context.Context, addr string) (net.Conn, error) {
		host, port, err := net.SplitHostPort(addr)
		if err != nil || host == "" || isIP(host) {
			return dial(ctx, addr)
		}
		ips, err := r.resolve(ctx, host)
		if err != nil {
			return nil, &net.OpError{Op: "dial", Net: "tcp", Err: err}
		}
		return dialAny(ctx, dial, ips, port)
	}
}

func isIP(host string) bool {
	_, err := netip.ParseAddr(host)
	return err == nil
}

// dialAny returns the first connection to one of the addresses, or else the first error. It tries the next address
// when a dial has failed, or has had its head start. ips must not be empty.
func dialAny(ctx context.Context, dial dialFunc, ips []string, port string) (net.Conn, error) {
	type result struct {
		conn net.Conn
		err  error
	}
	results, returned := make(chan result), make(chan struct{})
	defer close(returned)
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	try := func(ip string) {
		conn, err := dial(ctx, net.JoinHostPort(ip, port))
		select {
		case results <- result{conn, err}:
		case <-returned:
			if err == nil {
				conn.Close()
			}
		}
	}
	var firstErr error
	for started, failed := 0, 0; failed < len(ips); {
		var next <-chan time.Time
		if started < len(ips) {
			go try(ips[started])
			started++
			next = time.After(nextAddressAfter)
		}
		select {
		case <-next:
		case r := <-results:
			if r.err == nil {
				return r.conn, nil
			}
			firstErr = cmp.Or(firstErr, r.err)
			failed++
		}
	}
	return nil, firstErr
}
