package server

import (
	"context"
	"net"
	"slices"

	"strake/internal/errs"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/proto/pb"
)

// AddMember implements pb.MetaServer.
func (s *Server) AddMember(ctx context.Context, r *pb.AddMemberRequest) (*pb.AddMemberReply, error) {
	if err := checkAddress(r.GetAddress()); err != nil {
		return nil, err
	}
	if err := s.joinable(ctx, r.GetAddress()); err != nil {
		return nil, err
	}
	return &pb.AddMemberReply{}, s.replica.AddMember(ctx, r.GetAddress())
}

// joinable refuses a new member unless it is there, under this name, and empty: raft would
// count a server that has two names twice, and take another log's entries for its own
// where index and term are alike. It must be able to read the state, too.
func (s *Server) joinable(ctx context.Context, addr string) error {
	if slices.ContainsFunc(s.replica.Members(), func(m replica.Member) bool { return m.Address == addr }) {
		return nil // a repeat
	}
	op, need := "add member "+addr, s.machine.View().Version()
	switch p, err := s.ping(ctx, addr); {
	case err != nil:
		return errs.New(errs.Unavailable, op, "it is unreachable, and must be running before it is added: %v", err)
	case p.GetId() != addr:
		return errs.New(errs.InvalidArgument, op, "the server there is %s", p.GetId()).WithHint("use the address that it advertises")
	case !p.GetEmpty() && !p.GetWiped():
		return errs.New(errs.Conflict, op, "its directory is not empty: it belongs to another cell or to a former member").
			WithHint("keep that directory, and start the server on a new one with this cell's --peers, or --cell; without either it forms a cell of its own")
	case need > state.FirstCounted && p.GetReads() < need:
		return errs.New(errs.Version, op, "it supports state version %d, and the cell's state has version %d", p.GetReads(), need).
			WithHint("upgrade strake there")
	}
	return nil
}

// RemoveMember implements pb.MetaServer.
func (s *Server) RemoveMember(ctx context.Context, r *pb.RemoveMemberRequest) (*pb.RemoveMemberReply, error) {
	if err := checkAddress(r.GetAddress()); err != nil {
		return nil, err
	}
	return &pb.RemoveMemberReply{}, s.replica.RemoveMember(ctx, r.GetAddress())
}

// memberAddresses tell those who stay for long where the cell is, once the servers that
// they were given are gone. A server that is alone names none: nobody has had to reach it
// by its advertised address, which may be a loopback one and lead to another cell.
func (s *Server) memberAddresses() (list []string) {
	if members := s.replica.Members(); len(members) > 1 {
		for _, m := range members {
			list = append(list, m.Address)
		}
	}
	return list
}

func checkAddress(addr string) error {
	if _, _, err := net.SplitHostPort(addr); err != nil {
		return errs.New(errs.InvalidArgument, "", "%q is not HOST:PORT", addr)
	}
	return nil
}
