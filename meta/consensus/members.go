package consensus

import (
	"context"
	"fmt"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/task"
	"strake/internal/version"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/proto/pb"
)

const (
	recordEvery = time.Second // how often the leader polls the metadata servers
	peekTimeout = time.Second
)

// RecordMembers records which directory each metadata server runs on and how many times the directory was
// opened, so that an old copy is recognized if it is put back. It runs until ctx ends. A cell with one
// metadata server needs no record.
func (s *Store) RecordMembers(ctx context.Context) {
	logged := map[string]bool{} // members whose problem was logged
	for {
		if members := s.Replica.Members(); len(members) > 1 {
			s.forgetMembers(ctx, members)
			for _, m := range members {
				s.recordMember(ctx, m.Address, logged)
			}
		}
		if s.Runtime.Sleep(ctx, recordEvery) != nil {
			return
		}
	}
}

// forgetMembers removes the records of former members: a later server under the same name is a new one.
func (s *Store) forgetMembers(ctx context.Context, members []replica.Member) {
	for _, known := range s.View().Cell().Members {
		if !slices.ContainsFunc(members, func(m replica.Member) bool { return m.Address == known.Address }) {
			_ = s.Do(ctx, state.RecordMember{Member: state.Member{Address: known.Address}}) // the next round retries
		}
	}
}

func (s *Store) recordMember(ctx context.Context, addr string, logged map[string]bool) {
	p, err := s.ping(ctx, addr)
	if err != nil || p.GetId() != addr || p.GetDirectory() == 0 {
		return // the member is not available; the next round retries
	}
	if err := CheckRelease(addr, p); err != nil && !logged[addr] {
		logged[addr] = true
		s.Log.Error("a metadata server is refused", "peer", addr, "err", err)
	}
	now := state.Member{Address: addr, Directory: p.GetDirectory(), Life: p.GetLife()}
	if record := s.View().Cell(); record.Member(addr) == now {
		return
	}
	err = s.Do(ctx, state.RecordMember{Member: now})
	if errs.KindOf(err) == errs.Conflict && !logged[addr] {
		logged[addr] = true
		s.Log.Error("a metadata server runs on an old copy of its directory: remove it, move the directory aside, and add it again", "peer", addr, "err", err)
	}
}

// ping asks a metadata server to describe itself.
func (s *Store) ping(ctx context.Context, addr string) (*pb.PeekReply, error) {
	if self := s.Peek(nil); self.GetId() == addr {
		return self, nil
	}
	ctx, cancel := s.Runtime.WithTimeout(ctx, peekTimeout)
	defer cancel()
	conn, err := s.Dial(addr)
	if err != nil {
		return nil, err
	}
	p, err := pb.NewMetaClient(conn).Peek(ctx, &pb.PeekRequest{})
	return p, pb.FromStatus(err)
}

// CheckedMembers lists the metadata servers, and calls each follower to confirm that it is reachable.
// Raft alone counts a follower as reachable for some seconds after it has stopped.
func (s *Store) CheckedMembers(ctx context.Context) []replica.Member {
	members := slices.Clone(s.Replica.Members())
	group := task.NewGroup(s.Runtime)
	for i, m := range members {
		if m.Leader || !m.Reachable {
			continue
		}
		group.Go(func() error {
			reply, err := s.ping(ctx, m.Address)
			// A refusal also shows that the member is reachable. The connection may date from before the
			// renewal of an expired certificate.
			answered := err == nil || errs.KindOf(err) == errs.Unauthenticated
			// A voter that has restarted on an empty directory answers, but is not that member.
			members[i].Reachable = answered && !(m.Voter && reply.GetEmpty())
			return nil
		})
	}
	_ = group.Wait() // no call returns an error
	return members
}

// PeekMembers asks all members in parallel to describe themselves. The reply of one that does not answer is nil.
func (s *Store) PeekMembers(ctx context.Context) ([]replica.Member, []*pb.PeekReply) {
	members := s.Replica.Members()
	replies := make([]*pb.PeekReply, len(members))
	group := task.NewGroup(s.Runtime)
	for i, m := range members {
		group.Go(func() (err error) {
			replies[i], err = s.ping(ctx, m.Address)
			return err
		})
	}
	_ = group.Wait() // a failed call leaves its reply nil
	return members, replies
}

// MembersBelow returns the members whose state version is below version, and those that do not answer.
func (s *Store) MembersBelow(ctx context.Context, version uint32) (older, unreachable []string) {
	members, replies := s.PeekMembers(ctx)
	for i, m := range members {
		if p := replies[i]; p == nil {
			unreachable = append(unreachable, m.Address)
		} else if p.Reads < version {
			older = append(older, fmt.Sprintf("%s (version %d)", m.Address, p.Reads))
		}
	}
	slices.Sort(older)
	slices.Sort(unreachable)
	return older, unreachable
}

// CheckRelease refuses a metadata server of a release before 0.6.0.
func CheckRelease(addr string, p *pb.PeekReply) error {
	if version.Level(p.GetReads()) < version.OldestPeerLevel {
		return version.ErrOldPeer(errs.Version, "the metadata server at "+addr)
	}
	return nil
}

// CheckJoin refuses a new member unless it runs under this name, is empty, and can read the state.
// Raft would count a server with two names twice, and would mistake another log's entries for its own where
// index and term are equal.
func (s *Store) CheckJoin(ctx context.Context, addr string) error {
	if slices.ContainsFunc(s.Replica.Members(), func(m replica.Member) bool { return m.Address == addr }) {
		return nil // a retry
	}
	op, need := "add member "+addr, s.View().Version()
	switch p, err := s.ping(ctx, addr); {
	case err != nil:
		return errs.New(errs.Unavailable, op, "it is unreachable, and must be running before it is added: %v", err)
	case p.GetId() != addr:
		return errs.New(errs.InvalidArgument, op, "the server there is %s", p.GetId()).WithHint("use the address that it advertises")
	case !p.GetEmpty() && !p.GetWiped():
		return errs.New(errs.Conflict, op, "its directory is not empty: it belongs to another cell or to a former member").
			WithHint("keep that directory, and start the server on a new one with this cell's --peers, or --cell; without either it forms a cell of its own")
	case version.Level(p.GetReads()) < version.OldestPeerLevel:
		return errs.Wrap(CheckRelease(addr, p), "%s", op)
	case p.GetReads() < need:
		return errs.New(errs.Version, op, "it supports state version %d, and the cell's state has version %d", p.GetReads(), need).
			WithHint("upgrade strake there")
	}
	return nil
}

// MemberAddresses lets long-running callers find the cell after the servers they were given are gone.
// A single server returns nothing: its advertised address has never been tested, and may
// be a loopback address that leads to another cell.
func (s *Store) MemberAddresses() (list []string) {
	if members := s.Replica.Members(); len(members) > 1 {
		for _, m := range members {
			list = append(list, m.Address)
		}
	}
	return list
}
