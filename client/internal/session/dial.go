package session

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/task"
	"strake/internal/version"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const (
	// DialTimeout limits the first contact with a cell.
	DialTimeout = 5 * time.Second
	// electionTimeout limits the wait for a cell whose metadata servers answer but have no
	// leader. It covers a hung leader followed by several split votes.
	electionTimeout = 20 * time.Second
	// peekLeaderTimeout limits the question for the leader's release.
	peekLeaderTimeout = time.Second
)

// Dial connects to a cell and opens a session; the caller then calls Start. If cell is
// not 0, only that cell may answer. Dial fails after DialTimeout if no server answers,
// and waits longer for an election. It fails with Version if the leader is older than version.OldestPeerRelease.
func Dial(ctx context.Context, addresses string, policy network.Policy, cell layout.CellID, cfg Config) (*Session, error) {
	if err := layout.CheckName("tenant", cfg.Tenant); err != nil && cfg.Tenant != "" {
		return nil, errs.As(err, errs.InvalidArgument, "connect to the cell")
	}
	conn, err := rpc.NewMeta(addresses, policy)
	if err != nil {
		return nil, err
	}
	conn.Bind(uint64(cell))
	conn.Tenant = cfg.Tenant
	s := New(task.Real, conn, cfg)
	s.Conn, s.Leader = conn, conn.Leader()
	if c := policy.Credentials; c != nil && !c.Identity().Is(identity.Servers) {
		s.Tokens = newTokens(s, pb.NewTokensClient(conn.Leader()))
	}
	if err := s.openAfterElection(ctx); err != nil {
		s.Abandon()
		return nil, err
	}
	conn.Bind(uint64(s.cell))
	if cfg.AcceptOldLeader {
		return s, nil
	}
	if err := s.checkLeader(ctx); err != nil {
		s.Close()
		return nil, err
	}
	return s, nil
}

// checkLeader refuses a metadata leader of a release that this client does not work with. A leader that
// does not answer in time passes, because it has opened the session and may just have been replaced.
func (s *Session) checkLeader(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, peekLeaderTimeout)
	defer cancel()
	leader, err := Do(ctx, s.Meta, pb.MetaClient.Peek, &pb.PeekRequest{})
	if err != nil || version.Level(leader.Reads) >= version.OldestPeerLevel {
		return nil
	}
	return errs.New(errs.Version, "connect to the cell", "the metadata leader runs strake %s, and this program needs %s or later", leader.Version, version.OldestPeerRelease).
		WithHint("upgrade the servers through %s, or with all their processes stopped", version.OldestPeerRelease)
}

func (s *Session) openAfterElection(ctx context.Context) error {
	for began := time.Now(); ; {
		round := time.Now()
		limited, cancel := context.WithTimeout(ctx, DialTimeout)
		err := s.Open(limited)
		cancel()
		waited := time.Since(began)
		deadline, limit := ctx.Deadline()
		if errs.KindOf(err) != errs.Unavailable || ctx.Err() != nil || limit && time.Until(deadline) < waitTick ||
			!s.Conn.FollowerAnswered(round) || waited >= electionTimeout {
			return err
		}
		s.reportWait(Waiting{Op: "connect to the cell", For: waited, Reason: "the metadata servers have not elected a leader yet"})
	}
}
