package meta

import (
	"context"
	"errors"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const (
	// joinPollInterval is the interval at which the peers are polled.
	joinPollInterval = 200 * time.Millisecond
	// peekTimeout bounds one query of one peer.
	peekTimeout = 2 * time.Second
)

// join starts the replica as soon as that is safe. It returns then, or when ctx ends.
func (s *Server) join(ctx context.Context) {
	if s.findPeers(ctx) != nil {
		return // ctx ended
	}
	for {
		step, why := decide(s.selfView(), s.queryPeers(ctx))
		if step == stepCheckMembership {
			step, why = s.checkMembership(ctx, why)
		}
		s.waitFor(why)
		var err error
		switch step {
		case stepForm:
			err = s.replica.Start(s.founders())
		case stepJoin:
			err = s.replica.Start(nil)
		}
		if step != stepWait {
			if err != nil && ctx.Err() == nil {
				s.fail(errs.Wrap(err, "join the cell"))
			}
			return
		}
		select {
		case <-ctx.Done():
			return
		case <-time.After(joinPollInterval):
		}
	}
}

// rejoin starts a server that has state, unless the other servers report that its directory is an old
// copy. It does not wait for unresponsive servers, because when a whole cell restarts, each server has only
// what is on its own disk.
func (s *Server) rejoin(ctx context.Context) {
	s.waitFor("asking the other metadata servers whether this directory is an old copy")
	directory, life := s.replica.Life()
	others := append(slices.Clone(s.cfg.Peers), s.replica.Known()...)
	slices.Sort(others)
	for _, p := range s.askAll(ctx, slices.Compact(others)) {
		if p.GetKnownDirectory() == directory && p.GetKnownLife() >= life {
			// Life is the directory's incarnation, which each start increments. Unless the directory were
			// marked as fenced, repeated starts of an old copy would eventually pass this check.
			s.fail(errors.Join(s.replica.Copied(p.GetKnownLife()), writeFence(s.fs, "it is an old copy, and lacks votes and entries that this server acknowledged")))
			return
		}
	}
	if ctx.Err() != nil {
		return
	}
	s.setUnverified(false)
	s.waitFor("no leader is known yet")
	if err := s.replica.Start(nil); err != nil && ctx.Err() == nil {
		s.fail(errs.Wrap(err, "resume from the log"))
	}
}

// askAll queries the addresses, and returns the replies of those that respond.
func (s *Server) askAll(ctx context.Context, addresses []string) (answers []*pb.PeekReply) {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	replies := make(chan *pb.PeekReply, len(addresses))
	for _, addr := range addresses {
		go func() {
			if addr == s.cfg.Advertise {
				replies <- nil
				return
			}
			p, err := s.ping(ctx, addr)
			if err != nil {
				p = nil
			}
			replies <- p
		}()
	}
	for range addresses {
		if p := <-replies; p != nil {
			answers = append(answers, p)
		}
	}
	return answers
}

func (s *Server) selfView() peerView {
	p := s.peek(nil)
	return viewOf(s.cfg.Advertise, p, nil)
}

func viewOf(address string, p *pb.PeekReply, err error) peerView {
	if err != nil {
		return peerView{address: address, unreachable: err.Error()}
	}
	return peerView{
		address: address, id: p.GetId(), empty: p.GetEmpty(), wiped: p.GetWiped(),
		formed: p.GetFormed(), peers: p.GetPeers(),
	}
}

// queryPeers queries the state of all other peers concurrently.
func (s *Server) queryPeers(ctx context.Context) []peerView {
	others := slices.DeleteFunc(slices.Clone(s.founders()), func(a string) bool { return a == s.cfg.Advertise })
	views := make(chan peerView, len(others))
	for _, addr := range others {
		go func() { views <- s.queryPeer(ctx, addr) }()
	}
	var list []peerView
	for range others {
		list = append(list, <-views)
	}
	slices.SortFunc(list, func(a, b peerView) int { return strings.Compare(a.address, b.address) })
	return list
}

func (s *Server) queryPeer(ctx context.Context, addr string) peerView {
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	p, err := s.ping(ctx, addr)
	return viewOf(addr, p, err)
}

// ping queries a server's state.
func (s *Server) ping(ctx context.Context, addr string) (*pb.PeekReply, error) {
	conn, err := s.pool.Get(addr)
	if err != nil {
		return nil, err
	}
	p, err := pb.NewMetaClient(conn).Peek(ctx, &pb.PeekRequest{Member: s.cfg.Advertise})
	return p, pb.FromStatus(err)
}

// checkMembership asks the existing cell whether it lists this server as a new member, that is, as a
// non-voter that was added after the state was lost.
func (s *Server) checkMembership(ctx context.Context, why string) (step, string) {
	self := s.cfg.Advertise
	add := "; to let it join: strake meta add " + self
	addrs := slices.DeleteFunc(slices.Clone(s.founders()), func(a string) bool { return a == self })
	if len(addrs) == 0 {
		return stepWait, why + "; restore it with `strake meta restore`, or start it on a new directory to form a new cell"
	}
	meta, err := rpc.NewMeta(strings.Join(addrs, ","), s.cfg.Policy)
	if err != nil {
		return stepWait, err.Error()
	}
	defer meta.Close()
	ctx, cancel := context.WithTimeout(ctx, peekTimeout)
	defer cancel()
	var reply *pb.StatusReply
	err = meta.Do(ctx, func(ctx context.Context, c pb.MetaClient) (err error) {
		reply, err = c.Status(ctx, &pb.StatusRequest{})
		return err
	})
	if err != nil {
		return stepWait, why + "; the cell does not answer: " + err.Error()
	}
	for _, m := range reply.GetMembers() {
		switch {
		case m.GetAddress() != self:
		case m.GetVoter():
			return stepWait, why + ", but the cell counts on its vote; to let it join as new: strake meta rm " + self + ", then strake meta add " + self
		default:
			return stepJoin, "the cell added this server"
		}
	}
	return stepWait, why + add
}
