package meta

import (
	"cmp"
	"context"
	"errors"
	"net"
	"slices"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// dialPeer connects raft to a member, unless it is too old, or a server of another cell has its address. Raft messages name no
// cell, and raft treats entries with the same index and term as equal, so it would merge two states and count the
// foreign server's vote. The check comes after the dial. In the opposite order, a foreign server could
// start between the two steps and accept the connection.
func (s *Server) dialPeer(ctx context.Context, addr string) (net.Conn, error) {
	conn, err := s.cfg.Policy.DialServer(ctx, addr, identity.Meta)
	if err != nil {
		return nil, err
	}
	if err := s.checkPeer(ctx, addr); err != nil {
		return nil, errors.Join(err, conn.Close())
	}
	return conn, nil
}

// checkPeer queries the peer over a new connection, because a pooled one that failed recently would fail immediately.
// It waits for as long as raft's dial may take.
func (s *Server) checkPeer(ctx context.Context, addr string) error {
	pool := rpc.NewPool(s.cfg.Policy)
	pool.Patient = true
	defer pool.Close()
	p, err := peekAt(ctx, pool, addr)
	if own := s.cell(); own != 0 && p.GetCell() != 0 && p.GetCell() != own {
		return errs.New(errs.WrongCell, "", "the server at %s belongs to cell %x, this is cell %x", addr, p.GetCell(), own)
	}
	if !p.GetFormed() && slices.Equal(p.GetPeers(), []string{addr}) { // it has lost its votes and acts as a majority of one
		return errs.New(errs.WrongCell, "", "the server at %s is empty and has no peers: it forms a cell of its own", addr)
	}
	if err != nil {
		return err
	}
	if p.GetId() != addr { // The name has an outdated address. Raft would count that server's vote twice.
		return errs.New(errs.Unavailable, "", "the metadata server %s answers at %s", p.GetId(), addr)
	}
	return cmp.Or(consensus.CheckRelease(addr, p), s.checkRestoration(addr, p))
}

// leaderCheckInterval is how often a server looks whether it has a new leader.
const leaderCheckInterval = time.Second

// refuseOldLeaders stops the server if it follows a leader of a release before 0.6.0. Raft's messages name no release,
// so dialPeer alone cannot keep such a leader out. The rest of the cell keeps running, and the former binary can
// take this server's place. It returns when ctx ends.
func (s *Server) refuseOldLeaders(ctx context.Context) {
	checked := ""
	for task.Real.Sleep(ctx, leaderCheckInterval) == nil {
		leader := s.replica.Leader()
		if leader == checked || leader == "" || leader == s.cfg.Advertise {
			checked = leader
			continue
		}
		call, cancel := context.WithTimeout(ctx, peekTimeout)
		p, err := peekAt(call, s.pool, leader)
		cancel()
		if err != nil {
			continue // The next round asks again.
		}
		if err := consensus.CheckRelease(leader, p); err != nil {
			s.fail(err)
			return
		}
		checked = leader
	}
}

// checkRestoration keeps the servers from before a restore apart from those after it:
// they have the same cell id, and raft would let the higher term overwrite the other log.
func (s *Server) checkRestoration(addr string, p *pb.PeekReply) error {
	own := s.machine.View().Restoration()
	switch {
	case p.GetRestored() > own:
		if p.GetCell() == s.cell() {
			s.superseded("the metadata server at " + addr)
		}
		return errs.New(errs.WrongCell, "", "the server at %s belongs to a later restore of the cell", addr)
	case p.GetRestored() < own && p.GetCell() != 0:
		return errs.New(errs.WrongCell, "", "the server at %s runs on a directory from before the cell was restored", addr)
	}
	return nil
}
