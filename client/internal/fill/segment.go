package fill

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/blocksum"
	"strake/proto/frame"
	"strake/proto/stripe"
	"strake/proto/stripe/build"
	"strake/proto/transport"
)

// callTimeout bounds one call to a chunk server.
const callTimeout = 10 * time.Second

// overloadRetry spaces the retries of a call that a server refuses as overloaded.
var overloadRetry = task.Backoff{First: 2 * time.Millisecond, Max: 250 * time.Millisecond, Timeout: 30 * time.Second}

// Chunks reaches the chunk servers.
type Chunks interface {
	// DoWithin sends a data call and waits at most d for its reply.
	DoWithin(ctx context.Context, d time.Duration, to peers.Target, call *transport.Call) error
}

// Caller makes the calls of one lease holder in one flow.
type Caller struct {
	RT      task.Runtime
	Chunks  Chunks
	Builder *build.Builder
	Class   layout.Class
	Tenant  layout.TenantID
	Epoch   layout.Epoch
}

// Call sends a request and waits for its reply. It retries if the server is overloaded, because that is not
// a failure.
func (c Caller) Call(ctx context.Context, to peers.Target, call *transport.Call) error {
	call.Request.Class, call.Request.Tenant, call.Request.Epoch = c.Class, c.Tenant, c.Epoch
	err := overloadRetry.Retry(ctx, c.RT, func() (bool, error) {
		call.Err = nil
		err := c.Chunks.DoWithin(ctx, callTimeout, to, call)
		return errs.KindOf(err) == errs.Overloaded, err
	})
	if errs.KindOf(err) == errs.Overloaded && ctx.Err() != nil {
		return errs.Wrap(ctx.Err(), "wait for server %d, which is overloaded", to.Server)
	}
	return err
}

// Segment is a segment that is being filled. Appends may run concurrently.
type Segment struct {
	*session.Segment
	caller Caller

	mu           sync.Mutex
	incarnations []layout.Incarnation // guarded by mu; for each shard that stored something, its device's incarnation
	failed       []layout.ServerID    // guarded by mu: the servers that did not store their part
}

// Fill begins to fill a fresh segment.
func (c Caller) Fill(s *session.Segment) *Segment {
	return &Segment{Segment: s, caller: c, incarnations: make([]layout.Incarnation, len(s.Shards))}
}

// Append encodes a stripe and sends it to its participants. It sets the header's checksums.
func (s *Segment) Append(ctx context.Context, h *stripe.Header, payload [][]byte) error {
	units, err := s.caller.Builder.Build(h, payload)
	if err != nil {
		return err
	}
	defer units.Release()
	group := task.NewGroup(s.caller.RT)
	for m := h.Participants(); m != 0; m &= m - 1 {
		h.Shard, _ = m.Nth(0)
		shard := h.Shard
		body := frame.AppendBody{Shard: s.Ref(shard), Header: h.AppendTo(nil)}
		request := frame.Request{Kind: frame.Append, Sums: true, Digest: blocksum.Digest(units.Hashes[shard])}
		call := &transport.Call{Request: request, Meta: body.AppendTo(nil), Payload: units.Of(shard)}
		group.Go(func() error {
			return errs.Wrap(s.send(ctx, shard, call), "append stripe %d to shard %d/%d", h.Seq, s.ID, shard)
		})
	}
	return group.Wait()
}

// send sends an append and checks that the device has not restarted since the last one.
func (s *Segment) send(ctx context.Context, shard layout.ShardIndex, call *transport.Call) error {
	server := s.Shards[shard].Server
	err := s.caller.Call(ctx, peers.Target{Server: server, Segment: s.ID}, call)
	s.mu.Lock()
	defer s.mu.Unlock()
	incarnation := call.Reply.Incarnation
	if err == nil && s.incarnations[shard] != 0 && s.incarnations[shard] != incarnation {
		err = errs.New(errs.IncarnationMoved, "", "the device on server %d restarted", server)
	}
	if err != nil {
		s.blame(ctx, server)
		return errs.Wrap(err, "server %d", server)
	}
	s.incarnations[shard] = incarnation
	return nil
}

// blame records a server that failed, unless ctx has ended. The caller holds mu.
func (s *Segment) blame(ctx context.Context, server layout.ServerID) {
	if !task.Expired(ctx, s.caller.RT) && !slices.Contains(s.failed, server) {
		s.failed = append(s.failed, server)
	}
}

// Sync makes what the shards stored durable. No Append may be in flight.
func (s *Segment) Sync(ctx context.Context) error {
	group := task.NewGroup(s.caller.RT)
	for i, incarnation := range s.incarnations {
		if incarnation == 0 {
			continue
		}
		at := s.Shards[i]
		body := frame.SyncBody{Incarnation: incarnation, Device: at.Device, Shards: []frame.ShardRef{s.Ref(layout.ShardIndex(i))}}
		call := &transport.Call{Request: frame.Request{Kind: frame.Sync}, Meta: body.AppendTo(nil)}
		group.Go(func() error {
			err := s.caller.Call(ctx, peers.Target{Server: at.Server, Segment: s.ID}, call)
			if err != nil {
				s.mu.Lock()
				defer s.mu.Unlock()
				s.blame(ctx, at.Server)
			}
			return errs.Wrap(err, "sync shard %d/%d on server %d", s.ID, i, at.Server)
		})
	}
	return group.Wait()
}

// Failed returns the servers that did not store their part.
func (s *Segment) Failed() []layout.ServerID {
	s.mu.Lock()
	defer s.mu.Unlock()
	return slices.Clone(s.failed)
}
