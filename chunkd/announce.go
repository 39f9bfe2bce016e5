package chunkd

import (
	"context"
	"time"

	"strake/internal/task"
	"strake/proto/pb"
)

const (
	// leaderTimeout is how long after its last heartbeat the leader still counts a server as up.
	leaderTimeout = 3 * time.Second
	// A server that is about to stop waits at most leaveTimeout for its writers, and checks on them every leavePoll.
	leaveTimeout = 5 * time.Second
	leavePoll    = 50 * time.Millisecond
	// leaveCallTimeout bounds each check. When a whole cell stops, its leader may be gone already.
	leaveCallTimeout = time.Second
)

// announceReady calls Config.Ready. Run has made sure that only the first call has an effect.
func (s *Server) announceReady() {
	if s.cfg.daemon && s.cfg.Ready != nil {
		s.cfg.Ready()
	}
}

// awaitWriters asks the writers to seal their segments on this server while it is still serving, so that
// they need not fail over or resend anything. It does not wait if there is no leader, because the writers
// could not get new segments.
func (s *Server) awaitWriters() {
	if _, leaderless := s.meta.Trouble(); leaderless {
		return
	}
	ctx, cancel := context.WithTimeout(context.Background(), leaveTimeout)
	defer cancel()
	req := s.bareHeartbeat()
	req.Leaving = true
	for {
		var reply *pb.HeartbeatReply
		call, cancel := context.WithTimeout(context.Background(), leaveCallTimeout)
		err := s.meta.Do(call, func(ctx context.Context, m pb.MetaClient) (err error) {
			reply, err = m.Heartbeat(ctx, req)
			return err
		})
		cancel()
		if err != nil || reply.SegmentsToLeave == 0 {
			return
		}
		if task.Real.Sleep(ctx, leavePoll) != nil {
			s.log.Info("stopping although writers still have open segments here", "count", reply.SegmentsToLeave)
			return
		}
	}
}

// announceStop returns once the leader no longer counts this server as up. Otherwise a rolling restart
// could consider the cell healthy, and stop the next server. The heartbeats must have ended.
func (s *Server) announceStop() {
	if !s.cfg.daemon || s.id == 0 {
		return
	}
	req := s.bareHeartbeat()
	req.Stopping = true
	// If no leader can be reached, the attempts continue until the leader's own heartbeat timeout has expired.
	ctx, cancel := context.WithTimeout(context.Background(), leaderTimeout)
	defer cancel()
	err := s.meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) error {
		_, err := m.Heartbeat(ctx, req)
		return err
	})
	if err != nil {
		s.log.Info("cannot report the stop to the metadata leader", "err", err)
	}
}
