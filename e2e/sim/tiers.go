package sim

import (
	"context"
	"time"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/pb"
)

// tierServers is the size of each tier: the widest geometry still fits after the maximum number of server
// losses.
const tierServers = 8

func (c *chunkServer) tier() layout.Tier {
	if c.s.features.tiers && c.number >= tierServers {
		return layout.Warm
	}
	return layout.Hot
}

// moveVolumes sends volumes to the other tier until the cell is healed, often before their last move has ended.
func (s *Sim) moveVolumes() {
	s.After(s.Between(500*time.Millisecond, 8*time.Second), func() {
		if s.Healed {
			return
		}
		if heads := s.heads(); s.meta.leader >= 0 {
			v, _ := s.meta.view().Volume(heads[s.Rand.IntN(len(heads))].ID)
			s.Note("move volume", uint64(v.ID))
			t := s.meta.term
			t.rt.Go(func() {
				_, err := t.serve(context.Background(), &pb.MoveVolumeRequest{Name: v.Name, Tier: uint32(layout.Warm - v.Tier)})
				if err == nil && v.StoredBytes > 0 {
					s.Rare("a volume with data changed its tier")
				}
			})
		}
		s.moveVolumes()
	})
}

// offTier returns a volume whose data is not all in its tier, or 0.
func (s *Sim) offTier() layout.VolumeID {
	view := s.meta.view()
	for _, h := range s.heads() {
		if v, ok := view.Volume(h.ID); ok && view.BytesOffTier(&v) > 0 {
			return v.ID
		}
	}
	return 0
}

// offTierSegments lists a volume's segments that have shards outside its tier.
func (s *Sim) offTierSegments(id layout.VolumeID) (list []state.Segment) {
	view := s.meta.view()
	v, _ := view.Volume(id)
	for g := range view.AllOfVolume(id) {
		if view.OffTier(g, v.Tier) != 0 {
			list = append(list, *g)
		}
	}
	return list
}
