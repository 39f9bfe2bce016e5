package replica

import (
	"errors"
	"time"

	"github.com/hashicorp/raft"
)

// muteHeartbeats is the number of heartbeat timeouts during which a server that has resigned sends no requests.
const muteHeartbeats = 8

var errResigned = errors.New("this server has given up the leadership")

// resign makes the others elect another leader. Raft's own transfer first brings a follower up to date,
// which a link that loses large packets prevents. So the server just stops sending, and its lease ends.
// It also starts no election, because it has the longest log and would win. It still answers the others.
func (r *Replica) resign() {
	until := time.Now().Add(muteHeartbeats * r.opts.Timing.Heartbeat)
	r.net.mutedUntil.Store(&until)
}

func (t *transport) muted() bool {
	until := t.mutedUntil.Load()
	return until != nil && time.Now().Before(*until)
}

// RequestPreVote implements raft.WithPreVote. Every election that a timeout starts begins with it.
func (t *transport) RequestPreVote(id raft.ServerID, target raft.ServerAddress, args *raft.RequestPreVoteRequest, resp *raft.RequestPreVoteResponse) error {
	if t.muted() {
		return errResigned
	}
	return t.NetworkTransport.RequestPreVote(id, target, args, resp)
}
