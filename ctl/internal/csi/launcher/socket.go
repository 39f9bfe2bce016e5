package launcher

import (
	"context"
	"encoding/json"
	"io"
	"net"
	"sync"

	"strake/internal/errs"
)

// A connection carries one Request and one errs.JSON, which is empty on success. A client
// that closes its end cancels the request.

// maxMessage bounds a request or a reply, in bytes.
const maxMessage = 64 << 10

// Remote is the Launcher that listens on the Unix socket with this path.
type Remote string

// Launch implements Launcher.
func (path Remote) Launch(ctx context.Context, r Request) error {
	conn, err := new(net.Dialer).DialContext(ctx, "unix", string(path))
	if err != nil {
		return &errs.Error{Op: "reach the launcher", Kind: errs.Unavailable, Cause: err, Hint: "check that `strake csi launcher` runs on this node"}
	}
	defer conn.Close()
	defer context.AfterFunc(ctx, func() { conn.Close() })()
	var reply errs.JSON
	if err = json.NewEncoder(conn).Encode(r); err == nil {
		err = json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&reply)
	}
	if err != nil || reply.Error.Message == "" {
		return errs.As(err, errs.Unavailable, "wait for the launcher")
	}
	return errorOf(reply)
}

// Serve passes the requests from a listener to l, until ctx ends.
func Serve(ctx context.Context, listener net.Listener, l Launcher) error {
	var requests sync.WaitGroup
	defer requests.Wait()
	defer context.AfterFunc(ctx, func() { listener.Close() })()
	for {
		conn, err := listener.Accept()
		switch {
		case err == nil:
			requests.Go(func() { answer(ctx, conn, l) })
		case ctx.Err() != nil:
			return nil
		default:
			return errs.As(err, errs.Unavailable, "accept a request")
		}
	}
}

func answer(ctx context.Context, conn net.Conn, l Launcher) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	context.AfterFunc(ctx, func() { conn.Close() })
	var r Request
	if json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&r) != nil {
		return
	}
	go func() {
		io.Copy(io.Discard, conn)
		cancel()
	}()
	var reply errs.JSON
	if err := l.Launch(ctx, r); err != nil {
		reply.Error.Kind, reply.Error.Message, reply.Error.Hint = errs.KindOf(err).String(), err.Error(), errs.HintOf(err)
	}
	_ = json.NewEncoder(conn).Encode(reply) // the client may have left
}
