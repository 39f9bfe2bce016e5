package rebuild

import (
	"context"
	"encoding/binary"
	"log/slog"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum/mismatch"
	"strake/proto/blocksum/mismatch/recheck"
	"strake/proto/frame"
	"strake/proto/stripe"
	"strake/proto/transport"
)

// callTimeout bounds one request to a source.
const callTimeout = 20 * time.Second

// peers sends requests to other chunk servers. Each request in flight has a connection of
// its own, so that none waits behind another's payload or behind a throttled flow.
type peers struct {
	pool *transport.Pool

	mu   sync.Mutex
	busy map[string][]transport.Lane // by address; guarded by mu
}

func newPeers(cfg Config) *peers {
	hello := func(string) frame.HelloBody { return frame.HelloBody{Cell: cfg.Cell, Class: layout.ClassBackground} }
	tcp := transport.NewTCPOver(cfg.Dial, transport.Settings{Yield: cfg.Yield, IgnoreQuick: true, RDMA: cfg.RDMA})
	return &peers{pool: transport.NewPool(tcp, transport.PoolOptions{Hello: hello}), busy: map[string][]transport.Lane{}}
}

// reserve takes the lowest free lane to an address.
func (p *peers) reserve(addr string) (lane transport.Lane, release func()) {
	p.mu.Lock()
	defer p.mu.Unlock()
	for slices.Contains(p.busy[addr], lane) {
		lane++
	}
	p.busy[addr] = append(p.busy[addr], lane)
	return lane, func() {
		p.mu.Lock()
		defer p.mu.Unlock()
		p.busy[addr] = slices.DeleteFunc(p.busy[addr], func(l transport.Lane) bool { return l == lane })
	}
}

// do makes a call. If it fails on an idle connection, which the server may have closed,
// do repeats it on a new one.
func (p *peers) do(ctx context.Context, addr string, call *transport.Call) error {
	lane, release := p.reserve(addr)
	defer release()
	if conn, ok := p.pool.Peek(addr, lane); ok {
		if err := exchange(ctx, conn, call); !unreachable(err) || ctx.Err() != nil {
			return err
		}
	}
	conn, err := p.pool.GetLane(ctx, addr, lane)
	if err != nil {
		return err
	}
	return exchange(ctx, conn, call)
}

// exchange waits for one call. It closes the connection on timeout or cancellation.
func exchange(ctx context.Context, conn transport.Conn, call *transport.Call) error {
	done := make(chan struct{})
	call.Request.Token, call.Request.Class = conn.Peer().Handle, layout.ClassBackground
	call.Done = func(*transport.Call) { close(done) }
	if err := conn.Submit(call); err != nil {
		return err
	}
	var err error
	select {
	case <-done:
		return call.Err
	case <-ctx.Done():
		err = ctx.Err()
	case <-time.After(callTimeout):
		err = errs.New(errs.Unavailable, "read from a source server", "no reply within %v", callTimeout)
	}
	conn.Close() // completes the call, so its buffers are free again
	return err
}

// unreachable reports whether an error means that a source did not answer, as opposed to
// refusing a request.
func unreachable(err error) bool {
	kind := errs.KindOf(err)
	return kind == errs.Unavailable || kind == errs.Canceled || kind == errs.Deadline
}

// remote reads other servers' shards in a tenant's flow; 0 is the default tenant.
type remote struct {
	*peers
	tenant layout.TenantID
	log    *slog.Logger // may be nil
}

// Read implements Remote.
func (r remote) Read(ctx context.Context, addr string, ref frame.ShardRef, ranges []frame.ReadRange, buf []byte) error {
	source := recheck.Shard{
		Ref:     ref,
		Request: frame.Request{Tenant: r.tenant},
		Do:      func(call *transport.Call) error { return r.do(ctx, addr, call) },
	}
	return source.ReadUnits(ranges, buf, func(e mismatch.Event) { mismatch.Found.Record(r.log, e) })
}

// List implements Remote.
func (r remote) List(ctx context.Context, addr string, ref frame.ShardRef, from layout.Seq) (page []byte, next layout.Seq, err error) {
	body, page := frame.ListBody{Shard: ref, From: from, Most: listPage}, make([]byte, max(listPage, stripe.MaxLen))
	call := &transport.Call{Request: frame.Request{Kind: frame.List, Tenant: r.tenant}, Meta: body.AppendTo(nil), Into: [][]byte{page}}
	if err := r.do(ctx, addr, call); err != nil {
		return nil, 0, err
	}
	if len(call.ReplyMeta) != 12 {
		return nil, 0, errs.New(errs.Unavailable, "list", "a reply of %d bytes", len(call.ReplyMeta))
	}
	return page[:call.Reply.Payload], layout.Seq(binary.LittleEndian.Uint64(call.ReplyMeta)), nil
}
