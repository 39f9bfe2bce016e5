package launcher

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"io"
	"net"
	"sync"

	"strake/internal/errs"
)

// A connection carries one Request on a line, the bytes of its program if it has one, and in reply one errs.JSON, which is empty on
// success. A client that closes its end cancels the request.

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
	sendErr := send(conn.(*net.UnixConn), r) // A launcher that refuses a program does not read it.
	var reply errs.JSON
	err = json.NewDecoder(io.LimitReader(conn, maxMessage)).Decode(&reply)
	if err != nil {
		return errs.As(cmp.Or(sendErr, err), errs.Unavailable, "wait for the launcher")
	}
	if reply.Error.Message == "" {
		return nil
	}
	return errorOf(reply)
}

// send writes a request. If that fails, it ends the stream, so that the launcher does not wait for the rest.
func send(conn *net.UnixConn, r Request) error {
	err := json.NewEncoder(conn).Encode(r)
	if err == nil && r.Program != nil {
		_, err = io.CopyN(conn, r.Program, r.ProgramSize)
	}
	if err != nil {
		_ = conn.CloseWrite() // It may have ended already.
	}
	return err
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
	stream := bufio.NewReaderSize(conn, maxMessage)
	line, err := stream.ReadSlice('\n')
	var r Request
	if err != nil || json.Unmarshal(line, &r) != nil {
		return
	}
	program, received := io.Pipe()
	defer program.Close()
	r.Program = program
	go func() {
		_, err := io.CopyN(received, stream, r.ProgramSize)
		if err == io.EOF {
			err = io.ErrUnexpectedEOF
		}
		received.CloseWithError(err)
		io.Copy(io.Discard, stream)
		cancel()
	}()
	var reply errs.JSON
	if err := l.Launch(ctx, r); err != nil {
		reply.Error.Kind, reply.Error.Message, reply.Error.Hint = errs.KindOf(err).String(), err.Error(), errs.HintOf(err)
	}
	_ = json.NewEncoder(conn).Encode(reply) // the client may have left
}
