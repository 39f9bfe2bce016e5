package admin

import (
	"context"
	"sync/atomic"
	"time"

	"golang.org/x/sync/errgroup"
	"google.golang.org/grpc"

	"strake/client/internal/digest"
	"strake/client/internal/session"
	"strake/client/internal/takeover"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// serversAtOnce limits the chunk servers that one call asks concurrently.
const serversAtOnce = 64

// Client administers one cell. It is safe for concurrent use.
type Client struct {
	session  *session.Session
	takeover *takeover.Manager
	tags     digest.Tags
	truncate truncateFunc
}

type truncateFunc = func(ctx context.Context, n layout.VolumeName, size int64, resize func(session.Lease) error) error

// New is for package client; applications get a Client from client.Dial. truncate discards
// everything beyond size and then calls resize, all under the volume's lease, so that no
// write can come in between.
func New(s *session.Session, t *takeover.Manager, tags digest.Tags, truncate truncateFunc) *Client {
	return &Client{session: s, takeover: t, tags: tags, truncate: truncate}
}

// eachServer calls f for all servers concurrently, and returns the results in order.
func eachServer[T any](servers []ServerInfo, f func(ServerInfo) T) []T {
	results := make([]T, len(servers))
	var group errgroup.Group
	group.SetLimit(serversAtOnce)
	for i, s := range servers {
		group.Go(func() error { results[i] = f(s); return nil })
	}
	_ = group.Wait() // each result holds its own error
	return results
}

// refusals notes whether chunk servers refused the caller. It is safe for concurrent use.
type refusals struct{ last atomic.Pointer[error] }

// note records err if it is a refusal, and returns its text.
func (r *refusals) note(err error) string {
	if kind := errs.KindOf(err); kind == errs.PermissionDenied || kind == errs.Unauthenticated {
		r.last.Store(&err)
	}
	return err.Error()
}

// orUnavailable returns the error for a call that failed on every server: the last refusal if there was
// one, and otherwise Unavailable.
func (r *refusals) orUnavailable(op, format string, args ...any) error {
	if err := r.last.Load(); err != nil {
		return errs.Wrap(*err, "%s", op)
	}
	return errs.New(errs.Unavailable, op, format, args...)
}

// callServer sends a request to a chunk server's control port.
func callServer[Q, R any](ctx context.Context, c *Client, s ServerInfo, timeout time.Duration,
	method func(pb.ChunkClient, context.Context, Q, ...grpc.CallOption) (R, error), request Q) (reply R, err error) {
	conn, err := c.session.Conn.Pool().Get(s.Control)
	if err != nil {
		return reply, err
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	reply, err = method(pb.NewChunkClient(conn), ctx, request)
	return reply, pb.FromStatus(err)
}
