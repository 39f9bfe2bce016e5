package sim

import (
	"slices"

	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/meta/state"
)

// Space is reclaimed: after convergence nothing is left to seal, finalize or delete, and each device holds
// exactly the shards that the state places on it.

// settled reports whether the state has nothing left to do.
func (s *Sim) settled() bool {
	v := s.meta.view()
	unfinalized, _ := v.Unfinalized(0, 1)
	deletable, _ := v.Deletable(0, 1)
	allocated, _ := v.Allocated(0, 1)
	orphans, _ := v.Unrecovered(0, 1)
	freeing, _ := v.Freeing(0, 1)
	return len(unfinalized)+len(deletable)+len(allocated)+len(orphans)+len(freeing) == 0 &&
		s.leftoverVolume() == nil && s.awaitingRebuild() == 0 && s.countOrphans() == 0 && s.leftoverSegment() == 0 && s.pinningSession() == 0 && s.laggingBranch() == 0 && s.offTier() == 0 && s.reshaping() == 0
}

// laggingBranch returns a branch that may still refer to segments which only the former map of its origin
// snapshot used, or 0.
func (s *Sim) laggingBranch() layout.VolumeID {
	view := s.meta.view()
	list, _ := view.Purged(0, 0)
	view.EachVolume(func(v *state.Volume) { list = append(list, *v) })
	for i := range list {
		if list[i].Behind {
			return list[i].ID
		}
	}
	return 0
}

// pinningSession returns a session that keeps a snapshot open, or 0. A dead reader's session outlasts its
// TTL if the leader's clock has fallen behind.
func (s *Sim) pinningSession() layout.SessionID {
	for _, session := range s.meta.view().Sessions() {
		if len(session.Pins) > 0 {
			return session.ID
		}
	}
	return 0
}

// leftoverVolume returns a purged (permanently deleted) volume that still exists although nothing depends
// on it, or nil.
func (s *Sim) leftoverVolume() *state.Volume {
	page, _ := s.meta.view().Purged(0, 0)
	for i := range page {
		stands := false
		for _, n := range s.Snapshots {
			stands = stands || n.Volume.ID == page[i].ID && !n.Gone
		}
		if !stands {
			return &page[i]
		}
	}
	return nil
}

// leftoverSegment returns a segment of a purged volume that still exists although no snapshot needs it, or
// 0. The state does not list such segments. The planner finds them volume by volume.
func (s *Sim) leftoverSegment() layout.SegmentID {
	v := s.meta.view()
	purged, _ := v.Purged(0, 0)
	for i := range purged {
		page, _ := v.SegmentsOfVolume(purged[i].ID, 0, 0)
		for j := range page {
			if !v.Needed(&page[j]) {
				return page[j].ID
			}
		}
	}
	return 0
}

func (s *Sim) checkSpace() {
	v := s.meta.view()
	for _, c := range s.chunks {
		if c.store == nil || c.lost {
			continue
		}
		placed := map[layout.ShardKey]state.Segment{}
		page, _ := v.SegmentsOnDevice(c.device, 0, 0)
		for _, g := range page {
			for i, p := range g.Placements {
				if p.Device == c.device {
					placed[layout.ShardKey{Segment: g.ID, Shard: layout.ShardIndex(i)}] = g
				}
			}
		}
		s.checkDevice(c, placed)
	}
}

func (s *Sim) checkDevice(c *chunkServer, placed map[layout.ShardKey]state.Segment) {
	var charged uint64
	c.store.Each(func(st store.Stat) bool {
		g, ok := placed[st.Ref.ShardKey]
		if st.State == store.StateFinalized {
			charged += uint64(st.Stored)
		} else {
			charged += uint64(st.Length)
		}
		switch {
		case !ok && s.lacksServers(st.Ref.Segment): // it stays until its segment is whole
		case !ok:
			s.Fail("space: server %d still has shard %v, which no segment places there", c.id, st.Ref.ShardKey)
		case st.State == store.StateFinalized && uint32(g.Seal.Shards[st.Ref.Shard].Count) != st.Stripes:
			s.Fail("frozen: shard %v on server %d has %d stripes, the seal %d", st.Ref.ShardKey, c.id, st.Stripes, g.Seal.Shards[st.Ref.Shard].Count)
		}
		delete(placed, st.Ref.ShardKey)
		return s.Err == nil
	})
	if u := c.store.Usage(); u.Reserved != charged {
		s.Fail("space: server %d has %d bytes reserved, its shards sum up to %d", c.id, u.Reserved, charged)
	}
	left := make([]layout.ShardKey, 0, len(placed))
	for k, g := range placed {
		if g.Lost.Has(k.Shard) {
			continue // it is waiting for a server to be rebuilt on
		}
		left = append(left, k)
	}
	slices.SortFunc(left, func(a, b layout.ShardKey) int { return int(int64(a.Segment) - int64(b.Segment)) })
	if len(left) > 0 {
		s.Fail("redundancy: shard %v is placed on server %d, which does not have it", left[0], c.id)
	}
	if !s.Corrupted[c.device] && s.Err == nil {
		if err := c.store.Check(); err != nil {
			s.Fail("store of server %d: %v", c.id, err)
		}
	}
}
