package sim

import (
	"slices"
	"strconv"

	"strake/client/simclient"
	"strake/e2e/sim/des"
	"strake/internal/layout"
	"strake/proto/pb"
)

// Faults that wait for a rebuild: it takes a few milliseconds, which those that come at
// any time seldom hit.

// upsets is how many rebuilds of 1000 meet a crash.
const upsets = 20

// upset has the leader or a source crash during some rebuilds.
func (s *Sim) upset(r *pb.RebuildShard) {
	if len(r.Sources) == 0 || !s.Chance(upsets) {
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

// resumed counts a rebuild that came to its end though somebody crashed during it.
func (s *Sim) resumed(key layout.ShardKey) {
	if who := s.crashedIn[key]; who != "" {
		s.Rare("a rebuild resumed after a crash of " + who)
		delete(s.crashedIn, key)
	}
}

// holdUp has the network keep a repeat of the latest read of each shard.
func (c *chunkServer) holdUp(request any) {
	if q, ok := request.(*simclient.Read); ok {
		repeat := *q
		repeat.Ranges = slices.Clone(q.Ranges)
		c.heldUp[q.Ref.ShardKey] = &repeat
	}
}

// letThrough delivers it at the worst time: when the shard has been made again here.
// Nobody waits for the answer but the checkers.
func (c *chunkServer) letThrough(key layout.ShardKey) {
	if q := c.heldUp[key]; q != nil {
		c.s.call(&c.Process, c, q, func(*simclient.ChunkReply, error) {})
	}
}
