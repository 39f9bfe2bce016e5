package transport

import (
	"context"
	"io"
	"net"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/network/rdma"
	"strake/proto/frame"
)

// route records whether a connection uses RDMA or TCP, and why.
type route struct {
	host   *rdma.Host
	why    *rdma.Fallback // nil means that RDMA is in use
	class  layout.Class   // the class whose DSCP an RDMA connection uses
	dscp   uint8
	closed func() // removes the connection from the count in rdma.Dialed
	// outdated says that a new connection may be better: this one fell back to TCP for a temporary reason,
	// or its class now has a different DSCP.
	outdated atomic.Bool
}

// observe marks an RDMA connection as outdated if a reply shows that its class now has a different DSCP.
func (r *route) observe(request *frame.Request, dscp uint8) {
	if dscp != r.dscp && r.why == nil && request.Class == r.class && request.Kind != frame.Hello && request.Kind != frame.Ping {
		r.outdated.Store(true)
	}
}

// retryKey marks the context of a dial that replaces a working connection.
type retryKey struct{}

// upgrade sends the hello and negotiates RDMA, before the connection has any goroutine. It returns the
// connection to use.
func (t *TCP) upgrade(ctx context.Context, c net.Conn, addr string, hello frame.HelloBody, r *route) (_ net.Conn, peer frame.HelloReply, err error) {
	l := rdma.Link{Messages: c, TCP: network.Raw(c)}
	if network.Cleartext(c) {
		l.Messages = l.TCP
	}
	abort := context.AfterFunc(ctx, func() {
		if ctx.Err() == context.DeadlineExceeded { // only a timeout counts as a failure of the server
			l.TCP.SetDeadline(time.Unix(1, 0))
		} else {
			l.TCP.Close()
		}
	})
	defer abort()
	peer, negotiates, err := exchangeHello(l.Messages, helloHeader(c, hello), hello)
	if !negotiates {
		l.Messages = nil
	}
	var moved *rdma.Conn
	if err == nil {
		moved, r.why, err = offer(r.host, l, addr, ctx.Value(retryKey{}) != nil)
	}
	if moved != nil {
		c, r.dscp = network.Move(c, moved), moved.DSCP()
	}
	r.outdated.Store(r.why != nil && !r.why.Reason.Lasting())
	if !abort() {
		err = ctx.Err()
	}
	if err != nil {
		c.Close()
		if errs.KindOf(err) == errs.Internal { // an error of the network
			err = errs.As(err, errs.Unavailable, "")
		}
	}
	return c, peer, errs.Wrap(err, "handshake with %s", addr)
}

// offer negotiates RDMA within connectWait. The server has just answered the hello, so a longer wait points to the
// fabric, and the next attempt should stay on TCP. The caller closes a connection that comes with an error.
func offer(host *rdma.Host, l rdma.Link, addr string, retry bool) (*rdma.Conn, *rdma.Fallback, error) {
	timeout := time.AfterFunc(connectWait, func() { l.TCP.SetDeadline(time.Unix(1, 0)) })
	moved, why, err := host.Offer(l, addr, retry)
	if !timeout.Stop() {
		err = context.DeadlineExceeded
	}
	return moved, why, err
}

// exchangeHello makes the first call. A server that knows frame.Upgrade appends rdma.Version to its reply.
func exchangeHello(c io.ReadWriter, request frame.Request, hello frame.HelloBody) (peer frame.HelloReply, negotiates bool, err error) {
	request.Flags |= frame.Upgrade
	header, meta := make([]byte, frame.HeaderLen), hello.AppendTo(nil)
	request.Encode(header, meta)
	if _, err := c.Write(append(header, meta...)); err != nil {
		return peer, false, err
	}
	if _, err := io.ReadFull(c, header); err != nil {
		return peer, false, err
	}
	reply, err := frame.DecodeReply(header)
	if err != nil {
		return peer, false, errs.As(err, errs.Unavailable, "")
	}
	meta = make([]byte, reply.Meta)
	if _, err := io.ReadFull(c, meta); err != nil {
		return peer, false, err
	}
	if err := frame.Verify(header, meta); err != nil {
		return peer, false, errs.As(err, errs.Unavailable, "")
	}
	if reply.Status != errs.OK {
		return peer, false, frame.DecodeError(reply.Status, meta)
	}
	plain := min(len(meta), len(peer.AppendTo(nil)))
	peer, err = frame.DecodeHelloReply(meta[:plain])
	return peer, len(meta) > plain, errs.As(err, errs.Unavailable, "")
}
