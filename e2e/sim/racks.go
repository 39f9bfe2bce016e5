package sim

import (
	"fmt"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// firstRackSeed is the first of the seeds whose cells have zones and racks.
const firstRackSeed = 2_000_000_000

func (o Options) racks() bool { return o.Seed >= firstRackSeed }

// drawRacks distributes the servers over two to four racks in up to three zones. In half of the seeds the
// racks are uneven.
func (s *Sim) drawRacks() {
	if !s.opts.racks() {
		return
	}
	racks, zones, even := 2+s.Rand.IntN(3), 1+s.Rand.IntN(3), s.Chance(500)
	for i, c := range s.chunks {
		rack := i % racks
		if !even {
			rack = s.Rand.IntN(racks)
		}
		c.rack = fmt.Sprintf("z%d/r%d", rack%zones, rack)
	}
}

func (c *chunkServer) domain() string {
	if c.rack == "" {
		return ""
	}
	return fmt.Sprintf("%s/h%d", c.rack, c.number)
}

// rackOutages crashes all servers of one rack now and then, until the cell is healed.
func (s *Sim) rackOutages() {
	s.After(s.Between(time.Second, 20*time.Second), func() {
		if s.Healed {
			return
		}
		member, lasts := s.anyChunk(), s.Between(time.Second, 2*rebuildAfter)
		s.Note("rack is down", uint64(member.number), uint64(lasts))
		for _, c := range s.chunks {
			if c.rack == member.rack {
				c.crash()
				s.After(lasts, c.start)
			}
		}
		s.After(lasts, s.rackOutages)
	})
}

// checkRacks waits until every segment survives the loss of a rack, where the cell's shape allows that. It
// leaves out cells that are short of space, in which capacity comes first.
func (s *Sim) checkRacks() {
	if s.room > 0 || s.scale > 1 {
		return
	}
	if s.exposedSegment() != nil {
		s.Rare("a segment moved for the sake of a rack")
	}
	for deadline := s.Now + settleLimit; s.Err == nil && s.Now < deadline && s.exposedSegment() != nil; {
		s.Run(s.Now+time.Second, func() bool { return false })
	}
	s.settle()
	if g := s.exposedSegment(); g != nil && s.Err == nil {
		s.Fail("segment %d (%v) has too many shards in one rack:%s", g.ID, g.Geometry, s.places(g))
	}
}

// exposedSegment returns a segment that has more than m shards in one rack although it need not, or nil.
func (s *Sim) exposedSegment() *state.Segment {
	view := s.meta.view()
	for _, h := range s.heads() {
		v, _ := view.Volume(h.ID)
		for g := range view.AllOfVolume(h.ID) {
			if g.State == state.Finalized && !s.lacksServers(g.ID) && s.maxInOneRack(view, g) > int(g.Geometry.M) && s.racksAllow(view, g.Geometry, v.Tier) {
				return g
			}
		}
	}
	return nil
}

func (s *Sim) maxInOneRack(view *state.View, g *state.Segment) (most int) {
	shards := map[string]int{}
	for _, p := range g.Placements {
		d, _ := view.Device(p.Device)
		rack := s.servers[d.Server].rack
		shards[rack]++
		most = max(most, shards[rack])
	}
	return most
}

// racksAllow reports whether a tier's devices in service can take a segment with at most m shards in each rack.
func (s *Sim) racksAllow(view *state.View, g layout.Geometry, tier layout.Tier) bool {
	taken, shards := map[string]int{}, 0
	for d := range view.AllDevices() {
		c := s.servers[d.Server]
		if d.State == state.DeviceUp && d.Tier == tier && !c.lost && taken[c.rack] < int(g.M) {
			taken[c.rack]++
			shards++
		}
	}
	return shards >= g.Shards()
}
