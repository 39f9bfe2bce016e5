package sim

import (
	"slices"
	"strconv"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/internal/layout"
	"strake/proto/pb"
)

// These faults are triggered by a rebuild. A rebuild takes only a few milliseconds, so randomly timed faults
// seldom hit one.

// rebuildCrashes is how many rebuilds in 1000 are hit by a crash.
const rebuildCrashes = 20

// crashDuringRebuild crashes the leader or a source during some rebuilds.
func (s *Sim) crashDuringRebuild(r *pb.RebuildShard) {
	if len(r.Sources) == 0 || !s.Chance(rebuildCrashes) {
		return
	}
	source, _ := strconv.Atoi(r.Sources[s.Rand.IntN(len(r.Sources))].DataAddress)
	s.After(s.Between(0, 4*des.UsualDelay), func() {
		switch {
		case s.Healed:
		case s.Chance(300):
			s.faultLeader()
		default:
			s.chunks[source].crash()
			s.restartLater(s.chunks[source])
		}
	})
}

// resumed counts a rebuild that completed although a process crashed during it.
func (s *Sim) resumed(key layout.ShardKey) {
	if who := s.crashedIn[key]; who != "" {
		s.Rare("a rebuild resumed after a crash of " + who)
		delete(s.crashedIn, key)
	}
}

// delayRead makes the network hold back a duplicate of the latest read of each shard.
func (c *chunkServer) delayRead(request any) {
	if q, ok := request.(*simclient.Read); ok {
		repeat := *q
		repeat.Ranges = slices.Clone(q.Ranges)
		c.delayedReads[q.Ref.ShardKey] = &repeat
	}
}

// deliverDelayedRead delivers the held-back read at the worst time, just after the shard has been rebuilt
// on this server. Only the checkers look at the result.
func (c *chunkServer) deliverDelayedRead(key layout.ShardKey) {
	if q := c.delayedReads[key]; q != nil {
		c.s.call(&c.Process, c, q, func(*simclient.ChunkReply, error) {})
	}
}
