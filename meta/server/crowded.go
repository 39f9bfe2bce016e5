package server

import (
	"time"

	"strake/internal/layout"
	"strake/meta/reconcile"
	"strake/meta/state"
)

// checkCrowded reports shards that share a host with another shard of their segment.
func (s *Server) checkCrowded(_ *state.View, c *conditions) {
	var n int
	s.control.with(func(p *reconcile.Planner, _ time.Duration) { n = p.Crowded() })
	if n > 0 {
		c.warning("shards_share_host", "%s on the same host as another shard of the same segment, so losing that host would lose both"+
			"\nthey are moved apart automatically once a host without a shard of that segment is up and has room", layout.CountText(n, "shard is", "shards are"))
	}
}
