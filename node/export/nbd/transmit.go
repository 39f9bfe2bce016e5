package nbd

import (
	"context"
	"io"
	"net"
	"sync"
	"time"
)

// drainGrace is how long requests in flight may still take after the client has
// vanished or the server has begun to stop.
const drainGrace = 500 * time.Millisecond

// transmission serves one connection after negotiation.
type transmission struct {
	agreement
	server  *Server
	conn    net.Conn
	window  *window       // taken before a payload is allocated, returned after the reply
	work    chan *request // hands a request to an idle worker
	workers sync.WaitGroup

	mu      sync.Mutex
	queued  []*request // guarded by mu: replies that wait to be sent
	sending bool       // guarded by mu: a goroutine is sending, and will also send queued

	// Owned by the goroutine that is sending.
	batch          []*request
	vector, unsent net.Buffers
}

// transmit serves requests until the client disconnects or ctx ends. It returns when
// none is in flight any more.
func (s *Server) transmit(ctx context.Context, c net.Conn, a agreement) error {
	t := &transmission{agreement: a, server: s, conn: c, window: newWindow(), work: make(chan *request)}
	defer t.window.close()
	requests, abort := context.WithCancel(context.WithoutCancel(ctx))
	defer abort()
	drain := func() {
		c.SetReadDeadline(time.Now())
		c.SetWriteDeadline(time.Now().Add(drainGrace))
		time.AfterFunc(drainGrace, abort)
	}
	defer context.AfterFunc(ctx, drain)()
	err := t.receive(requests)
	if err != nil {
		drain()
	}
	close(t.work)
	t.workers.Wait()
	return err
}

// receive reads requests. It returns nil after NBD_CMD_DISC.
func (t *transmission) receive(ctx context.Context) error {
	header := make([]byte, requestSize)
	for {
		if _, err := io.ReadFull(t.conn, header); err != nil {
			return err
		}
		r := new(request)
		if err := decodeRequest(header, r); err != nil || r.command == cmdDisconnect {
			return err
		}
		if err := t.accept(ctx, r); err != nil {
			return err
		}
	}
}

// accept reads a request's payload and starts the request, or refuses it.
func (t *transmission) accept(ctx context.Context, r *request) error {
	refused := t.check(r)
	var payload int64
	if refused == nil && r.carriesData() {
		payload = int64(r.length)
	}
	if err := t.window.admit(ctx, r, payload); err != nil {
		return err
	}
	if refused != nil {
		return t.refuse(r, refused)
	}
	if r.carriesData() {
		r.buffer = t.server.buffers.get(r.length)
		r.payload = (*r.buffer)[:r.length]
	}
	if r.command == cmdWrite {
		if _, err := io.ReadFull(t.conn, r.payload); err != nil {
			return err
		}
	}
	select {
	case t.work <- r:
	default:
		t.workers.Go(func() { t.worker(ctx, r) })
	}
	return nil
}

// refuse answers a request with an error and discards its payload. It answers after
// the payload, as clients expect, unless that is too long to wait for.
func (t *transmission) refuse(r *request, why error) (err error) {
	if r.command != cmdWrite {
		t.reply(r, why)
		return nil
	}
	length := int64(r.length)
	if length > MaxPayload {
		t.reply(r, why)
	}
	if _, err = io.CopyN(io.Discard, t.conn, length); err == nil && length <= MaxPayload {
		t.reply(r, why)
	}
	return err
}

// worker runs r, and then further requests until the connection ends.
func (t *transmission) worker(ctx context.Context, r *request) {
	for ; r != nil; r = <-t.work {
		err := t.execute(ctx, r)
		if ctx.Err() != nil {
			return // no reply: a client that reconnects sends the request again
		}
		t.reply(r, err)
	}
}

// reply sends a request's reply, or leaves it to the goroutine that is sending.
func (t *transmission) reply(r *request, err error) {
	t.encodeReply(r, err)
	t.mu.Lock()
	defer t.mu.Unlock()
	t.queued = append(t.queued, r)
	if t.sending {
		return
	}
	for t.sending = true; len(t.queued) > 0; {
		t.batch, t.queued = t.queued, t.batch[:0]
		t.mu.Unlock()
		t.sendBatch()
		t.mu.Lock()
	}
	t.sending = false
}

func (t *transmission) sendBatch() {
	t.vector = t.vector[:0]
	for _, r := range t.batch {
		t.vector = append(t.vector, r.head)
		if len(r.payload) > 0 {
			t.vector = append(t.vector, r.payload)
		}
	}
	if t.writev() != nil {
		t.conn.Close() // which ends receive
	}
	for _, r := range t.batch {
		if r.buffer != nil {
			t.server.buffers.put(r.buffer)
		}
		t.window.release(r)
	}
	clear(t.batch)
}

func (t *transmission) writev() error {
	if c, ok := t.conn.(interface{ Writev(net.Buffers) error }); ok {
		return c.Writev(t.vector)
	}
	t.unsent = t.vector // WriteTo consumes its receiver
	_, err := t.unsent.WriteTo(t.conn)
	return err
}
