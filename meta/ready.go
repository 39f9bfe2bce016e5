package meta

import (
	"context"
	"time"

	"strake/internal/errs"
)

const (
	// readyWait bounds a readiness check, and readyPoll is how often it looks at the state.
	readyWait = time.Second
	readyPoll = 5 * time.Millisecond
)

// ready reports whether this server is the leader of a cell that has formed, or has applied
// everything that the leader had when the check began. A follower must ask the leader, because its own
// commit index never exceeds its own log, however far that log lags.
func (s *Server) ready() error {
	if s.machine.View().Cell().ID == 0 {
		return errs.New(errs.Unavailable, "", "%s", s.waiting())
	}
	if err := s.replica.Follows(); err != nil {
		return err
	}
	leader := s.replica.Leader()
	if leader == s.cfg.Advertise {
		return s.replica.Leading()
	}
	ctx, cancel := context.WithTimeout(context.Background(), readyWait)
	defer cancel()
	p, err := peekAt(ctx, s.pool, leader)
	if err != nil {
		return errs.As(err, errs.Unavailable, "ask the leader %s for its log index", leader)
	}
	if p.GetLeader() != leader || p.GetCell() != s.cell() {
		return errs.New(errs.Unavailable, "", "%s is no longer the leader", leader)
	}
	for s.machine.View().Applied() < p.GetAppliedIndex() {
		select {
		case <-ctx.Done():
			return errs.New(errs.Unavailable, "", "catching up: applied log entry %d, the leader has %d", s.machine.View().Applied(), p.GetAppliedIndex())
		case <-time.After(readyPoll):
		}
	}
	return nil
}
