package sim

import (
	"fmt"

	"strake/chunkd/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/proto/frame"
)

// Placement must be valid: the shards of a segment are on distinct servers, and m is that of the volume. The
// system itself never lowers redundancy: a shard of a segment that its writer sealed matches the seal, unless
// its medium was damaged.

// finalized checks the result of finalizing a shard against its seal.
func (s *Sim) finalized(c *chunkServer, key layout.ShardKey, err error) {
	if errs.KindOf(err) == errs.Corrupt && s.SealedByWriter(key.Segment) && !s.Corrupted[c.device] {
		s.Fail("redundancy: shard %v on server %d does not match the seal that its writer made of flushed stripes: %v", key, c.id, err)
	}
	if errs.KindOf(err) == errs.Conflict {
		s.Fail("frozen: shard %v on server %d: %v", key, c.id, err)
	}
}

// A rebuild never lowers redundancy, and it terminates.

// replaced checks that a complete shard exists where a new placement is recorded.
func (s *Sim) replaced(v *state.View, e state.ShardReplaced) {
	s.moved = true
	c := s.onDevice(v, e.New.Device)
	if c == nil || c.store == nil || c.store.Err() != nil {
		return // it has crashed or failed since; the final checks verify that it has the shard
	}
	st, err := c.store.Stat(frame.ShardRef{ShardKey: e.Shard, Generation: e.New.Generation})
	if err != nil || st.State != store.StateFinalized {
		s.Fail("redundancy: shard %v is recorded on server %d at generation %d, where it is not whole: %v, state %v", e.Shard, c.id, e.New.Generation, err, st.State)
	}
}

// checkRebuilt verifies every byte of a shard when a server reports it as rebuilt. The shard must be correct
// whatever the medium did to the writes, because the old copy may now be deleted.
func (s *Sim) checkRebuilt(c *chunkServer, ref frame.ShardRef) {
	_, at, err := rebuild.Verify(&rebuild.Device{Store: c.store}, ref, func(at layout.ShardOffset, buf []byte) error {
		_, err := c.store.Read(ref, []frame.ReadRange{{Offset: at, Length: uint32(len(buf))}}, buf)
		return err
	})
	if err != nil && !c.failing { // an error is expected from a failing disk
		s.Fail("redundancy: server %d answers for shard %v of generation %d, which is wrong at %d: %v", c.id, ref.ShardKey, ref.Generation, at, err)
	}
}

func (s *Sim) onDevice(v *state.View, id layout.DeviceID) *chunkServer {
	d, _ := v.Device(id)
	return s.servers[d.Server]
}

// checkOrphanDeletion checks a shard that is deleted as an orphan. No segment may place it there, and all
// k+m shards must exist where they are placed.
func (s *Sim) checkOrphanDeletion(c *chunkServer, ref frame.ShardRef) {
	v := s.Newest
	g, ok := v.Segment(ref.Segment)
	if !ok || !v.Needed(&g) {
		return
	}
	for i, p := range g.Placements {
		at := layout.ShardKey{Segment: g.ID, Shard: layout.ShardIndex(i)}
		if p.Device == c.device && p.Generation == ref.Generation && at == ref.ShardKey {
			s.Fail("redundancy: server %d deletes shard %v of generation %d, which is placed there", c.id, ref.ShardKey, ref.Generation)
		}
		holder := s.onDevice(v, p.Device)
		if holder == nil || holder.store == nil || holder.store.Err() != nil {
			continue // it cannot be checked now
		}
		if st, err := holder.store.Stat(frame.ShardRef{ShardKey: at, Generation: p.Generation}); err != nil || st.State != store.StateFinalized && g.State == state.Finalized {
			s.Fail("redundancy: server %d deletes a leftover of shard %v (generation %d) while shard %v is not whole on server %d: %v", c.id, ref.ShardKey, ref.Generation, at, holder.id, err)
		}
	}
}

// checkReplacedCopy checks a shard that was deleted so that a newer generation can replace it. No segment may
// still depend on that copy.
func (s *Sim) checkReplacedCopy(c *chunkServer, ref frame.ShardRef) {
	g, ok := s.Newest.Segment(ref.Segment)
	if ok && !g.Lost.Has(ref.Shard) && g.Placements[ref.Shard] == (state.Placement{Device: c.device, Generation: ref.Generation}) {
		s.Fail("redundancy: server %d deletes shard %v of generation %d, which is placed there, for a newer one", c.id, ref.ShardKey, ref.Generation)
	}
}

// awaitingRebuild returns a needed segment that lacks shards although there are enough servers to rebuild
// them, or 0.
func (s *Sim) awaitingRebuild() layout.SegmentID {
	v := s.meta.view()
	for _, d := range v.Devices() {
		page, _ := v.SegmentsOnDevice(d.ID, 0, 0)
		for i := range page {
			if g := &page[i]; v.Needed(g) && (g.Lost != 0 || d.State == state.DeviceDead || d.State == state.DeviceDown) && !s.lacksServers(g.ID) {
				return g.ID
			}
		}
	}
	return 0
}

// shardCopy is a shard on one device. After a retry, two devices may hold the same generation.
type shardCopy struct {
	frame.ShardRef
	device layout.DeviceID
}

// holesFilled reports whether no needed segment uses a shard that was rebuilt with holes.
func (s *Sim) holesFilled() bool {
	v := s.meta.view()
	for c := range s.incomplete {
		g, ok := v.Segment(c.Segment)
		if ok && v.Needed(&g) && g.Placements[c.Shard] == (state.Placement{Device: c.device, Generation: c.Generation}) {
			return false
		}
	}
	return true
}

// lacksServers reports whether a segment cannot be complete because fewer servers are left than it has
// shards. Its orphaned shards are then kept.
func (s *Sim) lacksServers(id layout.SegmentID) bool {
	alive := 0
	for _, c := range s.chunks {
		if !c.lost {
			alive++
		}
	}
	g, ok := s.meta.view().Segment(id)
	return ok && s.meta.view().Needed(&g) && alive < g.Geometry.Shards()
}

// orphanText describes the first stored shard that matches no placement in the metadata.
func (s *Sim) orphanText() (text string) {
	s.eachOrphan(func(c *chunkServer, st store.Stat) {
		if g, _ := s.meta.view().Segment(st.Ref.Segment); text == "" {
			text = fmt.Sprintf(" server %d, device %d has shard %v of generation %d (%v), busy %v; segment %v, lost %b:%s",
				c.id, c.device, st.Ref.ShardKey, st.Ref.Generation, st.State, c.busy[st.Ref.ShardKey], g.State, g.Lost, s.places(&g))
		}
	})
	return text
}

// countOrphans counts the stored shards that match no placement in the metadata.
func (s *Sim) countOrphans() (n int) {
	s.eachOrphan(func(*chunkServer, store.Stat) { n++ })
	return n
}

func (s *Sim) eachOrphan(visit func(*chunkServer, store.Stat)) {
	v := s.meta.view()
	for _, c := range s.chunks {
		if c.store == nil || c.lost {
			continue
		}
		c.store.Each(func(st store.Stat) bool {
			g, ok := v.Segment(st.Ref.Segment)
			if s.lacksServers(st.Ref.Segment) {
				return true
			}
			if !ok || int(st.Ref.Shard) >= len(g.Placements) || g.Placements[st.Ref.Shard] != (state.Placement{Device: c.device, Generation: st.Ref.Generation}) {
				visit(c, st)
			}
			return true
		})
	}
}
