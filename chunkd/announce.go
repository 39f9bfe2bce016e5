package chunkd

import (
	"context"
	"time"

	"strake/internal/formatlevel"
	"strake/proto/pb"
)

// leaderTimeout is how long after its last heartbeat the leader still counts a server as up.
const leaderTimeout = 3 * time.Second

// announceReady calls Config.Ready. Run has made sure that only the first call has an effect.
func (s *Server) announceReady() {
	if s.cfg.daemon && s.cfg.Ready != nil {
		s.cfg.Ready()
	}
}

// announceStop returns once the leader no longer counts this server as up. Otherwise a rolling restart
// could take the cell for healthy, and stop the next server. The heartbeats must have ended.
func (s *Server) announceStop() {
	if !s.cfg.daemon || s.id == 0 {
		return
	}
	req := &pb.HeartbeatRequest{Server: uint64(s.id), Devices: s.report(), DataAddress: s.dataAddress, Restored: s.restored.Load(), Stopping: true}
	req.NewestLevel, req.FormatLevel = uint32(formatlevel.Newest), s.level.Load()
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
