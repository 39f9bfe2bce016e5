package agent

import (
	"bufio"
	"context"
	"io"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"strake/client"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/iotimeout"
	wire "strake/proto/agent"
	"strake/proto/agent/agentclient"
	"strake/proto/pb"
)

const (
	// refusalTimeout is how long a refused connection may take to send its hello.
	refusalTimeout = 5 * time.Second
	// replyTimeout is the timeout for writing a reply, which blocks if the application does not read its
	// socket.
	replyTimeout = 30 * time.Second
	// maxConcurrent bounds the concurrent requests of one connection.
	maxConcurrent = 64
	// readBufferSize holds a batch of 256 ranges, so that one system call reads it.
	readBufferSize = 8 << 10
	// largeMessage is the size above which a message counts against the quota, and its
	// memory is not kept for the next one.
	largeMessage = 64 << 10
)

// session is the agent's state for one connection.
type session struct {
	server *Server
	socket *socketConn
	in     *bufio.Reader
	cancel context.CancelFunc // ends the session
	gone   <-chan struct{}    // closed by cancel
	busy   atomic.Bool        // its goroutine is not reading from the socket
	peer   peer
	tenant string // the tenant that its user is mapped to, if any
	quota  quota

	// hello sets these before any other request runs.
	cell  *client.Cell
	job   *job
	class string
	mount atomic.Pointer[pb.Mount] // nil unless the program is a mount

	slots   chan struct{} // one element for each concurrent request
	running sync.WaitGroup
	sending sync.Mutex // serializes replies

	mu      sync.Mutex
	last    uint32               // guarded by mu: the last number assigned to a handle or a buffer
	handles map[uint32]io.Closer // guarded by mu
	buffers map[uint32]*mapping  // guarded by mu
	classes []string             // guarded by mu
}

// request is a request in progress. Its slices are reused by the next one.
type request struct {
	wire.Request
	received time.Time
	body     []byte
	charged  int64 // bytes charged to the messageBytes quota until the reply is sent
	file     int   // the descriptor of a REGISTER
	ranges   []wire.Range
	batch    []client.Range
	value    uint64 // for the reply's header
	result   []byte // the reply's body
	out      []byte
}

func newSession(s *Server, conn *net.UnixConn, gone <-chan struct{}, cancel context.CancelFunc) *session {
	c := &session{server: s, socket: &socketConn{UnixConn: conn}, cancel: cancel, gone: gone, slots: make(chan struct{}, maxConcurrent),
		handles: map[uint32]io.Closer{}, buffers: map[uint32]*mapping{}, classes: wire.Classes()}
	c.in = bufio.NewReaderSize(c.socket, readBufferSize)
	return c
}

// admit checks the peer's credentials and counts the connection.
func (c *session) admit(socketTenant string) (err error) {
	if c.peer, err = peerOf(c.socket.UnixConn); err != nil {
		return errs.As(err, errs.Unauthenticated, "read the peer's credentials")
	}
	c.tenant = socketTenant
	if c.tenant == "" {
		if c.tenant, err = c.server.cfg.tenantOf(c.peer); err != nil {
			return err
		}
	}
	c.quota = quota{all: &c.server.quotas, user: c.peer.user, socket: socketTenant}
	return c.quota.take(connections, 1)
}

// refuse answers the hello with err. It reads the hello first, because the application
// would otherwise see a broken connection instead of the reason.
func (c *session) refuse(err error) {
	defer c.socket.CloseFiles()
	_ = c.socket.SetReadDeadline(time.Now().Add(refusalTimeout))
	var r request
	if c.receiveHeader(&r) {
		_, _ = c.in.Discard(min(int(r.Length), readBufferSize))
		c.reply(&r, err)
	}
}

// run serves requests until the connection ends, and then releases what it held.
func (c *session) run(ctx context.Context) {
	defer c.release(ctx)
	r := &request{}
	_ = c.socket.SetReadDeadline(time.Now().Add(agentclient.HelloTimeout))
	if !c.receive(r) {
		return
	}
	err := c.hello(ctx, r)
	c.reply(r, err)
	if err != nil {
		return
	}
	_ = c.socket.SetReadDeadline(time.Time{})
	for ctx.Err() == nil && c.receive(r) {
		c.busy.Store(true)
		if r.Flags&wire.Concurrent == 0 {
			c.reply(r, c.execute(ctx, r))
		} else {
			c.spawn(ctx, r)
			r = &request{}
		}
		c.busy.Store(false)
	}
}

func (c *session) spawn(ctx context.Context, r *request) {
	c.slots <- struct{}{} // cancellation ends the running requests, which frees a slot
	c.running.Go(func() {
		c.reply(r, c.execute(ctx, r))
		<-c.slots
	})
}

// receive reads the next request into r, and reports whether there is one.
func (c *session) receive(r *request) bool {
	for {
		if !c.receiveHeader(r) {
			return false
		}
		err := c.chargeBody(r)
		if err == nil {
			break
		}
		_, _ = c.in.Discard(int(r.Length)) // after an error, reading the next header fails too
		if r.Op == wire.OpRegister {
			c.socket.CloseFiles()
		}
		c.reply(r, err)
	}
	r.body = slices.Grow(r.body[:0], int(r.Length))[:r.Length]
	if _, err := io.ReadFull(c.in, r.body); err != nil {
		c.recycle(r)
		return false
	}
	if r.Op == wire.OpRegister && c.job != nil {
		r.file = c.socket.TakeFile()
	}
	return true
}

// chargeBody counts a request against the quota, unless it is small and not marked as concurrent.
func (c *session) chargeBody(r *request) error {
	if r.Flags&wire.Concurrent == 0 && r.Length <= largeMessage {
		return nil
	}
	return c.charge(r, readBufferSize+int(r.Length))
}

func (c *session) charge(r *request, n int) error {
	err := c.quota.take(messageBytes, int64(n))
	if err == nil {
		r.charged += int64(n)
	}
	return err
}

// recycle prepares a finished request for reuse.
func (c *session) recycle(r *request) {
	if r.charged > 0 {
		c.quota.release(messageBytes, r.charged)
		*r = request{}
	}
	clear(r.batch) // it points into memory that may be unmapped
}

func (c *session) receiveHeader(r *request) bool {
	header, err := c.in.Peek(wire.RequestSize)
	if err != nil {
		return false
	}
	r.received = time.Now()
	r.value, r.result, r.batch = 0, nil, r.batch[:0]
	if r.Request, err = wire.DecodeRequest(header); err != nil {
		c.reply(r, err)
		return false
	}
	_, _ = c.in.Discard(wire.RequestSize) // cannot fail: the bytes are buffered
	return true
}

// execute runs a request under its deadline.
func (c *session) execute(ctx context.Context, r *request) error {
	if r.TimeoutMS != 0 {
		withTimeout := context.WithTimeout
		if r.Flags&wire.ExcludeLimit != 0 {
			withTimeout = iotimeout.With
		}
		var cancel context.CancelFunc
		ctx, cancel = withTimeout(ctx, time.Duration(r.TimeoutMS)*time.Millisecond)
		defer cancel()
	}
	ctx = call.Begin(ctx, r.received)
	began := time.Now()
	err := c.dispatch(ctx, r)
	took := time.Since(began)
	if r.TimeoutMS != 0 {
		err = asTimeout(ctx, err)
	}
	c.job.count(r, took, err)
	c.countForObjective(ctx, r, err)
	if r.Flags&wire.Stall != 0 {
		c.stalled(took)
	}
	return err
}

func (c *session) dispatch(ctx context.Context, r *request) error {
	switch r.Op {
	case wire.OpRead:
		return c.read(ctx, r)
	case wire.OpReadSamples:
		return c.readSamples(ctx, r)
	case wire.OpWrite:
		return c.write(ctx, r)
	case wire.OpFlush:
		return c.flush(ctx, r)
	case wire.OpRegister:
		return c.register(r)
	case wire.OpUnregister:
		return c.unregister(r.Buffer)
	case wire.OpCall:
		return c.call(ctx, r)
	}
	return errs.New(errs.InvalidArgument, "", "unknown operation %d", r.Op)
}

// reply sends the outcome of r, and ends the session if that fails.
func (c *session) reply(r *request, err error) {
	defer c.recycle(r)
	if err == nil && len(r.result) > largeMessage { // it stays in memory until the application reads it
		err = c.charge(r, len(r.result))
	}
	if err != nil {
		r.result = wire.EncodeError(err)
	}
	header := wire.Reply{Length: uint32(len(r.result)), ID: r.ID, Status: errs.KindOf(err), Value: r.value}
	r.out = append(header.Append(r.out[:0]), r.result...)
	r.result = nil
	c.sending.Lock()
	_ = c.socket.SetWriteDeadline(time.Now().Add(replyTimeout))
	_, err = c.socket.Write(r.out)
	c.sending.Unlock()
	if err != nil {
		c.cancel()
	}
}

// release frees everything that the connection held.
func (c *session) release(ctx context.Context) {
	c.cancel()
	c.running.Wait()
	c.socket.CloseFiles()
	c.closeHandles(ctx)
	for number := range c.buffers {
		_ = c.unregister(number) // cannot fail: the buffer is registered
	}
	if c.job != nil {
		c.server.jobs.leave(c.job)
	}
	c.quota.release(connections, 1)
}
