package status

import (
	"fmt"
	"time"

	"strake/meta/placement/topology"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
)

// movesText says what happens to the segments that have too many shards in one domain of a level. It reports what the
// planner has found, so that status cannot promise a move that the planner does not make.
func (rp *Reporter) movesText(view *state.View, l topology.Level) string {
	var o reconcile.Obstacle
	rp.Planner.With(func(p *reconcile.Planner, now time.Duration) { o = p.Obstacle(view, l, now) })
	switch o.Reason {
	case reconcile.Moving:
		return "they are being moved into place"
	case reconcile.Paused:
		return "their moves are paused; resume them: strake rebalance resume"
	case reconcile.MovesFail:
		return "their moves have failed, and are retried; see the last error: strake rebuild status"
	case reconcile.ServersDown:
		return "they can move into place once the servers and devices that are down or slow are back"
	case reconcile.RebuildsFirst:
		return "they can move into place after the rebuild or drain; follow it: strake rebuild status"
	case reconcile.NoRoom:
		return fmt.Sprintf("%s has too little free space to take its share of them; add drives to every server there, or delete data", domainName(o.Full))
	case reconcile.TooFewServers:
		return "every server has a shard of them already; add a server"
	case reconcile.StillOpen:
		return "they are open, and can move into place once their writers have sealed them, which the writers are asked to do"
	}
	return "the metadata leader has yet to plan their moves"
}

func domainName(domain topology.Place) string {
	if domain.Path == "" {
		return fmt.Sprintf("server %d", domain.Server)
	}
	return domain.Path
}
