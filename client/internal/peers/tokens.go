package peers

import (
	"context"
	"time"

	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/transport"
)

// refusalBackoff spaces the attempts to present a token, each with a new token. A refusal is
// normal after the signer's certificate was revoked, and for one heartbeat after the
// election of a leader whose clock differs.
var refusalBackoff = task.Backoff{First: 20 * time.Millisecond, Max: time.Second, Tries: 9}

// errNotPresented means that a call must wait until its connection has a block token.
type errNotPresented struct{ write layout.Epoch }

func (errNotPresented) Error() string { return "the block token has not been presented yet" }

// Send submits a call that concerns a segment. It never blocks. If it fails, the caller can use Deliver,
// which waits until the call can be sent.
func (s *Peers) Send(conn transport.Conn, segment layout.SegmentID, call *transport.Call) error {
	r := &call.Request
	r.Token = conn.Peer().Handle
	if r.Token != 0 || s.Session.Tokens == nil || r.Kind == frame.Ping {
		return conn.Submit(call)
	}
	var write layout.Epoch
	if r.Kind == frame.Append || r.Kind == frame.Sync {
		write = r.Epoch
	}
	tok := s.Session.Tokens.Peek(segment, write)
	if tok == nil {
		return errNotPresented{write}
	}
	r.Token = conn.(transport.Presenter).Handle(&tok.Hello)
	if r.Token == 0 {
		return errNotPresented{write}
	}
	r.Class = allowedClass(tok, r)
	return conn.Submit(call)
}

// allowedClass returns the class in which a request is sent. A class that the application chose was checked
// when the application selected it. The token may still forbid the class that the client itself chose for
// headers and probes, or a class that was allowed at first. A forbidden class is replaced.
func allowedClass(tok *session.Token, r *frame.Request) layout.Class {
	class := r.Class
	if r.Tenant == layout.UrgentTenantID && tok.Tenant != 0 { // a tenant's recovery has no urgent flow
		class = layout.ClassTraining
	}
	if !tok.AllowsClass(class) {
		return tok.Classes[0]
	}
	return class
}

// present gets a token for a segment and has the server verify it.
func (s *Peers) present(ctx context.Context, conn transport.Conn, segment layout.SegmentID, write layout.Epoch) error {
	return s.withToken(ctx, segment, write, func(tok *session.Token) error {
		return conn.(transport.Presenter).Present(ctx, &tok.Hello)
	})
}

// withToken calls use with a token for a segment, and retries with a new token if the server refuses it.
func (s *Peers) withToken(ctx context.Context, segment layout.SegmentID, write layout.Epoch, use func(*session.Token) error) error {
	var tok *session.Token
	return refusalBackoff.Retry(ctx, s.Session.RT, func() (retry bool, err error) {
		if tok, err = s.Session.Tokens.Get(ctx, segment, write, tok); err != nil {
			return false, err
		}
		err = use(tok)
		return errs.KindOf(err) == errs.Unauthenticated, err
	})
}
