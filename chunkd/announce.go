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

// awaitWriters has the writers seal their segments on this server while it still serves. They then neither fail over
// nor send anything again. Without a leader they could not get other segments, so it does not wait for one.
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
// could take the cell for healthy, and stop the next server. The heartbeats must have ended.
func (s *Server) announceStop() {
	if !s.cfg.daemon || s.id == 0 {
		return
	}
	req := s.bareHeartbeat()
	req.Stopping = true
	// If no leader can be reached, the attempts last until it has noticed the silence by itself.
	ctx, cancel := context.WithTimeout(context.Background(), leaderTimeout)
	defer cancel()
	var reply *pb.HeartbeatReply
	err := s.meta.Do(ctx, func(ctx context.Context, m pb.MetaClient) (err error) {
		reply, err = m.Heartbeat(ctx, req)
		return err
	})
	switch {
	case err != nil:
		s.log.Info("cannot report the stop to the metadata leader", "err", err)
	case !reply.Stopped && len(reply.Refused) == 0:
		// A leader before release 0.6.0 has taken the request for an ordinary heartbeat.
		s.log.Info("waiting until the metadata leader, which runs an older release, notices the stop", "dur", leaderTimeout)
		time.Sleep(leaderTimeout)
	}
}
