package peers

import (
	"context"
	"errors"
	"sync"
	"sync/atomic"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/keepalive"

	"strake/client/peering"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/task"
	"strake/node/agent/cached"
	"strake/node/peers/route"
	"strake/proto/agent/peerpb"
	"strake/proto/pb"
	"strake/proto/peertree"
)

const (
	// heartbeatEvery lets a caller tell an agent that waits from one that is gone.
	heartbeatEvery = route.AnswerWithin / 4
	// idleTimeout ends connections without a call, and those whose caller does not answer a ping.
	idleTimeout = 20 * time.Second
)

func serverOptions() []grpc.ServerOption {
	return []grpc.ServerOption{grpc.MaxConcurrentStreams(1), grpc.MaxRecvMsgSize(maxRequestBytes), grpc.WriteBufferSize(ioBuffer), grpc.WaitForHandlers(true),
		grpc.KeepaliveParams(keepalive.ServerParameters{MaxConnectionIdle: idleTimeout, Time: idleTimeout, Timeout: idleTimeout})}
}

// service implements peerpb.TransferServer.
type service struct {
	peerpb.UnimplementedTransferServer
	node *Node
}

// ReadLeaf implements peerpb.TransferServer.
func (s service) ReadLeaf(r *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer) error {
	return pb.ToStatus(s.node.serve(out.Context(), r, out))
}

func (n *Node) serve(ctx context.Context, r *peerpb.ReadLeafRequest, out peerpb.Transfer_ReadLeafServer) error {
	if err := checkRanges(r.Ranges); err != nil {
		return err
	}
	o, classes, err := n.admit(ctx, r)
	if err != nil {
		return err
	}
	defer o.touch()
	markConnection(ctx, n.marks.lookUp(ctx, o.tag.Cell, r.Class, classes))
	s := &sender{offer: o, out: out, transfer: o.transferOf(r.Ranges[0].Offset)}
	if s.transfer != nil && !route.MayWait(o.members.List().Self.Ticket, peertree.Ticket(r.Ticket)) {
		return errs.New(errs.NotFound, "", "the agent does not have the leaf yet, and arrived after the caller")
	}
	var heartbeats sync.WaitGroup
	defer heartbeats.Wait()
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	heartbeats.Go(func() { s.sendHeartbeats(ctx) })
	return s.sendRanges(ctx, r.Ranges)
}

// checkRanges refuses a request that is not for ascending whole blocks of one leaf.
func checkRanges(ranges []*peerpb.Range) error {
	if len(ranges) == 0 || ranges[0].Offset < 0 {
		return errs.New(errs.InvalidArgument, "", "the request has no range, or a negative offset")
	}
	start := ranges[0].Offset - ranges[0].Offset%peering.LeafBytes
	var end int64 // relative to start
	for _, r := range ranges {
		at := r.Offset - start
		if r.Offset < start || at < end || r.Length <= 0 || r.Length > peering.LeafBytes-at || (r.Offset|r.Length)%layout.BlockSize != 0 {
			return errs.New(errs.InvalidArgument, "", "%d bytes at %d are not the next whole blocks of one leaf", r.Length, r.Offset)
		}
		end = at + r.Length
	}
	return nil
}

// admit returns the offer that a caller may read, and the classes that the caller may use.
func (n *Node) admit(ctx context.Context, r *peerpb.ReadLeafRequest) (*offer, []layout.Class, error) {
	o := n.find(layout.SnapshotID(r.Tag))
	// The leader can name this agent to a caller before the agent has the leader's reply.
	if o == nil || !task.WaitFor(ctx, task.Real, o.joined, heartbeatEvery) {
		return nil, nil, errNotOffered()
	}
	caller := network.Caller(ctx).Peer.Identity
	claims, err := o.members.Admit(caller, r.Proof)
	if err != nil {
		n.log.Debug("refused a peer", "peer", caller, "snapshot", r.Tag, "err", err)
		return nil, nil, errNotOffered()
	}
	return o, claims.Classes, nil
}

// sender serves one call.
type sender struct {
	offer    *offer
	transfer *transfer // nil if the leaf is in the cache
	// sentAttempt is the attempt of the transfer whose bytes were sent; nil before the first.
	sentAttempt *int
	waiting     atomic.Bool // it waits for the transfer, or had to for the next reply

	mu   sync.Mutex                     // held during a Send
	out  peerpb.Transfer_ReadLeafServer // guarded by mu
	sent bool                           // guarded by mu: since the last tick of the heartbeat
}

func (s *sender) sendRanges(ctx context.Context, ranges []*peerpb.Range) error {
	o := s.offer
	volume, release, err := o.volume.use(ctx)
	if errors.Is(err, errs.NotFound) { // the tag was removed
		o.node.withdraw(o)
	}
	if err != nil {
		return err
	}
	defer release()
	buf := make([]byte, cached.MaxPartBytes) // Send encodes a copy, and the server has no handler that keeps messages
	for _, r := range ranges {
		for done := int64(0); done < r.Length; done += cached.MaxPartBytes {
			data := buf[:min(r.Length-done, cached.MaxPartBytes)]
			if err := s.read(ctx, volume, r.Offset+done, data); err != nil {
				return err
			}
			if err := o.node.limit.wait(ctx, len(data)); err != nil {
				return err
			}
			o.node.servedBytes.Add(int64(len(data)))
			if err := s.send(&peerpb.ReadLeafReply{Data: data, Waiting: s.waiting.Swap(false)}); err != nil {
				return err
			}
		}
	}
	_, err = s.await(ctx, func(transferState) bool { return false })
	return err
}

// read waits until the node has some bytes, and copies them.
func (s *sender) read(ctx context.Context, volume *cached.Volume, off int64, data []byte) error {
	state, err := s.await(ctx, func(state transferState) bool { return state.end-off >= int64(len(data)) })
	if err != nil {
		return err
	}
	s.sentAttempt = &state.attempt
	err = volume.Peek(ctx, state.staging, off, data)
	if !errors.Is(err, errs.NotFound) {
		return err
	}
	if s.transfer != nil && s.transfer.state().attempt != state.attempt {
		return errRetracted()
	}
	if isClosed(s.offer.fetched) { // the tag is no longer whole, so other agents make better sources
		s.offer.node.withdraw(s.offer)
	}
	return err
}

// await returns the transfer's state once that is ready or verified. It fails if bytes that were sent are withdrawn.
func (s *sender) await(ctx context.Context, ready func(transferState) bool) (transferState, error) {
	for !isClosed(s.offer.ended) {
		if s.transfer == nil {
			return transferState{}, nil
		}
		state := s.transfer.state()
		if s.sentAttempt != nil && *s.sentAttempt != state.attempt {
			return state, errRetracted()
		}
		if state.verified || ready(state) {
			return state, nil
		}
		s.waiting.Store(true)
		select {
		case <-state.changed:
		case <-s.offer.ended:
		case <-ctx.Done():
			return state, ctx.Err()
		}
	}
	return transferState{}, errNotOffered()
}

func errRetracted() error {
	return errs.New(errs.Conflict, "", "the agent has relayed bytes that may be wrong, and fetches the leaf again")
}

func (s *sender) send(reply *peerpb.ReadLeafReply) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.sent = true
	return s.out.Send(reply)
}

func (s *sender) sendHeartbeats(ctx context.Context) {
	for task.Real.Sleep(ctx, heartbeatEvery) == nil {
		if !s.mu.TryLock() { // a reply is on its way
			continue
		}
		if !s.sent {
			_ = s.out.Send(&peerpb.ReadLeafReply{Waiting: s.waiting.Load()}) // an error ends the call anyway
		}
		s.sent = false
		s.mu.Unlock()
	}
}
