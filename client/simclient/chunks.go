package simclient

import (
	"bytes"
	"context"
	"slices"
	"time"

	"strake/client/internal/peers"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/transport"
)

// brokenAfter is when a call without a reply fails as if its connection had broken. The
// simulated network loses single messages, where TCP would retransmit or reset.
const brokenAfter = 3 * time.Second

// pool implements peers.Pool. A connection needs no dialing, and all lanes share it.
type pool struct {
	c     *Client
	conns map[string]*conn
}

func (p pool) Peek(addr string, _ transport.Lane) (transport.Conn, bool) {
	if n := p.conns[addr]; n == nil || n.err != nil {
		p.conns[addr] = &conn{c: p.c, server: p.c.world.ServerAt(addr), pending: map[*transport.Call]uint64{}}
	}
	return p.conns[addr], true
}

func (p pool) GetLane(_ context.Context, addr string, lane transport.Lane) (transport.Conn, error) {
	n, _ := p.Peek(addr, lane)
	return n, nil
}

// Reject does nothing, because the simulated network has no DNS.
func (pool) Reject(string, transport.Lane, transport.Conn, error) {}

func (pool) Close() {}

// conn carries data calls to one chunk server over the simulated network. It implements
// transport.Conn.
type conn struct {
	c       *Client
	server  layout.ServerID
	err     error                      // why it broke
	sent    uint64                     // calls so far
	pending map[*transport.Call]uint64 // the number of each call in flight
}

func (n *conn) Submit(call *transport.Call) error {
	request, err := decodeRequest(call)
	if err != nil {
		return err
	}
	n.sent++
	id := n.sent
	n.pending[call] = id
	finish := func(r *ChunkReply, err error) {
		if n.pending[call] != id {
			return
		}
		if r == nil {
			n.err = err
		}
		n.c.Do(func() { n.finish(call, r, err) })
	}
	n.c.world.Chunk(n.server, request, finish)
	n.c.world.After(brokenAfter, func() {
		if n.pending[call] == id {
			finish(nil, errs.New(errs.Unavailable, "", "server %d: the connection broke", n.server))
		}
	})
	return nil
}

// finish completes a call. r is nil if no reply came.
func (n *conn) finish(call *transport.Call, r *ChunkReply, err error) {
	delete(n.pending, call)
	call.Reply, call.ReplyMeta, call.Err = frame.Reply{}, call.ReplyMeta[:0], err
	if r != nil {
		call.Reply = frame.Reply{Kind: call.Request.Kind, Status: errs.KindOf(err), Incarnation: r.Incarnation, Generation: r.Generation, Sums: r.Sums}
	}
	if err == nil {
		call.ReplyMeta = append(call.ReplyMeta, r.Meta...)
		if call.Request.Kind == frame.List {
			call.ReplyMeta = (&frame.ListReply{Next: r.Next}).AppendTo(call.ReplyMeta)
		}
		for _, into := range call.Into {
			call.Reply.Payload += copy(into, r.Bytes[call.Reply.Payload:])
		}
	}
	if errs.KindOf(err) == errs.IncarnationMoved {
		n.c.watch.Rare("an incarnation changed before a flush")
	}
	call.Done(call)
}

func (n *conn) Cancel(call *transport.Call) {
	if n.pending[call] != 0 {
		if call.Request.Kind == frame.Ping && n.c.moveRefused[n.server] {
			n.c.watch.Rare("a silent server left without the budget")
		}
		n.finish(call, nil, errs.New(errs.Canceled, "", "the call was canceled"))
	}
}

func (n *conn) Peer() frame.HelloReply   { return frame.HelloReply{Server: n.server} }
func (n *conn) Err() error               { return n.err }
func (*conn) ReadInline(<-chan struct{}) {}
func (*conn) Wake()                      {}
func (*conn) Window() int                { return 1 << 30 }
func (*conn) Close() error               { return nil }

// decodeRequest converts a call to the World's message, which shares no memory with it.
func decodeRequest(call *transport.Call) (any, error) {
	q := &call.Request
	switch q.Kind {
	case frame.Append:
		b, err := frame.DecodeAppend(call.Meta)
		return &Append{Ref: b.Shard, Epoch: q.Epoch, Header: slices.Clone(b.Header), Payload: bytes.Join(call.Payload, nil), Durable: q.Flags&frame.Durable != 0, Digest: q.Digest}, err
	case frame.Read:
		b, err := frame.DecodeRead(call.Meta, nil)
		return &Read{Ref: b.Shard, Epoch: q.Epoch, Ranges: b.Ranges, Sums: q.Sums,
			Recovery: q.Flags&frame.Recovery != 0, Headers: q.Flags&frame.Headers != 0, Bare: q.Flags&frame.NoCRCs != 0}, err
	case frame.Sync:
		b, err := frame.DecodeSync(call.Meta)
		return &Sync{Epoch: q.Epoch, Incarnation: b.Incarnation, Device: b.Device, Shards: b.Shards}, err
	case frame.List:
		b, err := frame.DecodeList(call.Meta)
		return &List{Ref: b.Shard, From: b.From, Most: int(b.Most)}, err
	}
	return &Ping{}, nil
}

// fencer sends fence requests over the simulated network, in place of gRPC streams.
type fencer struct {
	*peers.Peers
	c *Client
}

func (f fencer) Fence(ctx context.Context, server layout.ServerID, request *pb.FenceRequest, each func(*pb.FenceReply) error) error {
	c := f.c
	ctx, cancel := c.WithTimeout(ctx, brokenAfter)
	defer cancel()
	r, err := await(ctx, c, func(done func(*ChunkReply, error)) { c.world.Chunk(server, request, done) })
	for i := 0; err == nil && i < len(r.Fenced); i++ {
		err = each(r.Fenced[i])
	}
	return err
}
