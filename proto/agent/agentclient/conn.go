package agentclient

import (
	"bufio"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"math"
	"net"
	"os"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/version"
	wire "strake/proto/agent"
)

// HelloTimeout bounds the first request of a connection, at both ends.
const HelloTimeout = 10 * time.Second

// ErrDisconnected is in the chain of an error that ended a connection.
var ErrDisconnected = errors.New("lost the connection to the agent")

// Options say which agent to connect to, and on whose behalf.
type Options struct {
	// Socket is the agent's socket. Default: STRAKE_AGENT, else the node's agent if it
	// serves Cell, else this user's own agent for Cell. Dial never starts an agent.
	Socket string
	// Cell holds addresses of the cell that the agent must serve. Empty accepts any.
	Cell string
	// AnyCell says that Cell is only a default: it locates the user's own agent, but an
	// agent of another cell is accepted.
	AnyCell bool
	// Job names the reservation that the I/O counts against, and labels the metrics. Class is
	// the default QoS class. Defaults: STRAKE_JOB and STRAKE_CLASS.
	Job, Class string
	// SkipPrivate ignores an agent that `strake agent start` has started, unless Socket or
	// STRAKE_AGENT names it. Such an agent may be killed with the program that started it.
	SkipPrivate bool
	// WaitForAgent makes a reader that reconnects wait until the read's context ends if the agent has
	// gone away. By default the read fails after a minute.
	WaitForAgent bool
	// Logger, if not nil, reports what a request is waiting for after 10 s, and then every minute.
	Logger *slog.Logger
	// MountRelease is the release that a mount reports to the agent. Other clients leave it empty.
	MountRelease string
}

// Conn is a connection to an agent. It runs one request at a time and is not safe for
// concurrent use. A context that ends during a request may break the connection.
type Conn struct {
	// Agent is the agent's reply to the hello.
	Agent wire.Welcome

	socket *net.UnixConn
	in     *bufio.Reader
	out    []byte
	dialed Options // the options passed to Dial, with Socket set to the socket that was found
}

// Dial connects to a running agent. Errors: ErrNoAgent, Version if it is older than
// version.OldestPeerRelease, and those of the hello method.
func Dial(ctx context.Context, o Options) (*Conn, error) {
	o.Job, o.Class = cmp.Or(o.Job, os.Getenv("STRAKE_JOB")), cmp.Or(o.Class, os.Getenv("STRAKE_CLASS"))
	if path := cmp.Or(o.Socket, os.Getenv("STRAKE_AGENT")); path != "" {
		return connect(ctx, path, o)
	}
	return Find(ctx, NodeSocket, o)
}

func connect(ctx context.Context, path string, o Options) (*Conn, error) {
	ctx, cancel := context.WithTimeout(ctx, HelloTimeout)
	defer cancel()
	socket, err := new(net.Dialer).DialContext(ctx, "unix", path)
	if err != nil {
		return nil, errs.New(errs.Unavailable, "connect to the agent", "%v", err).WithHint("start it with `strake agent serve --socket %s`", path)
	}
	c := NewConn(socket.(*net.UnixConn))
	if o.AnyCell {
		o.Cell = ""
	}
	o.Socket = path
	hello := wire.Hello{Version: wire.Version, Cell: o.Cell, Job: o.Job, Class: o.Class, MountRelease: o.MountRelease}
	if err := c.Call(ctx, "hello", hello, &c.Agent); err != nil {
		_ = c.Close()
		return nil, errs.Wrap(err, "connect to the agent at %s", path)
	}
	if version.IsTooOld(c.Agent.Release) {
		_ = c.Close()
		return nil, errs.New(errs.Version, "", "the agent at %s runs strake %s, and this program needs %s or later", path, c.Agent.Release, version.OldestPeerRelease).
			WithHint("upgrade strake on this node, and restart the agent")
	}
	c.dialed = o
	return c, nil
}

// NewConn returns a Conn whose first call must be hello. Dial makes that call.
func NewConn(socket *net.UnixConn) *Conn { return &Conn{socket: socket, in: bufio.NewReader(socket)} }

// CallOnce runs a method on a new connection, and returns the cell that the agent serves.
func (o Options) CallOnce(ctx context.Context, method string, params, result any) (cell string, _ error) {
	conn, err := Dial(ctx, o)
	if err != nil {
		return "", err
	}
	defer conn.Close()
	return conn.Agent.Cell, conn.Call(ctx, method, params, result)
}

// Close ends the connection. The agent then closes its handles.
func (c *Conn) Close() error { return c.socket.Close() }

// Call runs a method and decodes its result into result, unless that is nil.
func (c *Conn) Call(ctx context.Context, method string, params, result any) error {
	body, err := json.Marshal(map[string]any{"method": method, "params": params})
	if err != nil {
		return err
	}
	if _, body, err = c.Do(ctx, wire.Request{Op: wire.OpCall}, body); err != nil || result == nil {
		return err
	}
	return json.Unmarshal(body, result)
}

// Do sends a request, filling in its length, and returns the reply's value and body.
func (c *Conn) Do(ctx context.Context, r wire.Request, body []byte) (value uint64, result []byte, err error) {
	return c.exchange(ctx, r, body, nil)
}

func (c *Conn) exchange(ctx context.Context, r wire.Request, body, rights []byte) (uint64, []byte, error) {
	if ctx.Done() != nil {
		defer c.closeWhenDone(ctx)()
	}
	defer LogWhileWaiting(ctx, c.dialed, "")()
	if deadline, ok := ctx.Deadline(); ok && r.TimeoutMS == 0 {
		r.TimeoutMS = uint32(min(max(time.Until(deadline).Milliseconds()+1, 1), math.MaxUint32))
	}
	r.Length = uint32(len(body))
	c.out = append(r.Append(c.out[:0]), body...)
	var err error
	if rights != nil {
		_, _, err = c.socket.WriteMsgUnix(c.out, rights, nil)
	} else {
		_, err = c.socket.Write(c.out)
	}
	var reply wire.Reply
	if err == nil {
		reply, body, err = c.receive()
	}
	switch {
	case err != nil:
		_ = c.socket.Close()
		kind := cmp.Or(errs.KindOf(ctx.Err()), errs.Unavailable)
		if kind == errs.Canceled {
			return 0, nil, &errs.Error{Kind: kind, Cause: fmt.Errorf("the call was interrupted, and so %w", ErrDisconnected)}
		}
		return 0, nil, &errs.Error{Kind: kind, Cause: fmt.Errorf("%w: %v", ErrDisconnected, cmp.Or(ctx.Err(), err)), Hint: "check that the agent is running"}
	case reply.Status != errs.OK:
		return reply.Value, nil, wire.DecodeError(reply.Status, body)
	}
	return reply.Value, body, nil
}

// closeWhenDone closes the connection when ctx ends, unless stop is called first. After a deadline it
// first gives the agent time to reply, because the agent's error names the cause.
func (c *Conn) closeWhenDone(ctx context.Context) (stop func()) {
	replied := make(chan struct{})
	unwatch := context.AfterFunc(ctx, func() {
		if ctx.Err() == context.DeadlineExceeded {
			select {
			case <-replied:
				return
			case <-time.After(ReplyGrace):
			}
		}
		_ = c.socket.Close()
	})
	return func() {
		close(replied)
		unwatch()
	}
}

func (c *Conn) receive() (wire.Reply, []byte, error) {
	header, err := c.in.Peek(wire.ReplySize)
	if err != nil {
		return wire.Reply{}, nil, err
	}
	reply, err := wire.DecodeReply(header)
	if err != nil {
		return reply, nil, err
	}
	_, _ = c.in.Discard(wire.ReplySize) // cannot fail: the bytes are buffered
	body := make([]byte, reply.Length)
	_, err = io.ReadFull(c.in, body)
	return reply, body, err
}

// Buffer is memory that is shared with the agent.
type Buffer struct {
	Number uint32 // for the Buffer field of requests
	Bytes  []byte
}

// NewBuffer creates a buffer and registers it. The caller frees it after closing the connection.
func (c *Conn) NewBuffer(ctx context.Context, size int) (*Buffer, error) {
	fd, err := unix.MemfdCreate("strake", unix.MFD_CLOEXEC|unix.MFD_ALLOW_SEALING)
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "create a buffer")
	}
	defer unix.Close(fd)
	b := &Buffer{}
	if err = unix.Ftruncate(fd, int64(size)); err == nil {
		_, err = unix.FcntlInt(uintptr(fd), unix.F_ADD_SEALS, unix.F_SEAL_SHRINK)
	}
	if err == nil {
		b.Bytes, err = unix.Mmap(fd, 0, size, unix.PROT_READ|unix.PROT_WRITE, unix.MAP_SHARED)
	}
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "create a buffer of %d bytes", size)
	}
	number, _, err := c.exchange(ctx, wire.Request{Op: wire.OpRegister}, nil, unix.UnixRights(fd))
	if err != nil {
		b.Free()
		return nil, err
	}
	b.Number = uint32(number)
	return b, nil
}

// Free unmaps the buffer from this process.
func (b *Buffer) Free() {
	_ = unix.Munmap(b.Bytes) // fails only if it was freed before
	b.Bytes = nil
}
