package sim

import (
	"strake/e2e/sim/workload"
	"strake/internal/errs"
	"strake/meta/state"
)

// removeSnapshotsAndOrigins removes everything that keeps data alive, except for the named volumes (the
// heads): every snapshot, and the origins of branches. Afterwards the cell may store only what the heads
// need.
func (s *Sim) removeSnapshotsAndOrigins() {
	s.asChecker(func(x *workload.Script) {
		for _, name := range workload.Names {
			for _, n := range s.Visible(name) {
				if err := x.Client.Cell.RemoveSnapshot(n.Volume.Name, n.Name); err != nil {
					s.Fail("snapshot %d of volume %d can't be removed in a healed cell: %v", n.ID, n.Volume.ID, err)
					return
				}
			}
		}
		for _, h := range s.heads() {
			if err := x.Client.Cell.FlattenVolume(h.Name); err != nil && errs.KindOf(err) != errs.NotFound {
				s.Fail("volume %d can't be flattened in a healed cell: %v", h.ID, err)
				return
			}
		}
		s.cleanAll(x) // cleaning does the flattening
	})
	if s.Err == nil {
		s.settle()
	}
	if s.Err == nil { // the origins of branches are freed only now
		s.asChecker(s.cleanAll)
	}
	if s.Err == nil {
		s.settle()
	}
	if s.Err == nil && !s.unflattened {
		s.checkAllIsLive()
	}
}

// checkAllIsLive checks that only the heads are left, that they have no retired segments, and that they store
// little more than their content.
func (s *Sim) checkAllIsLive() {
	v := s.meta.view()
	if purged, _ := v.Purged(0, 0); len(purged) > 0 {
		s.Fail("garbage: volume %d is still there though nothing stands on it", purged[0].ID)
	}
	for _, h := range s.heads() {
		if vol, _ := v.Volume(h.ID); vol.Origin != 0 {
			s.Fail("garbage: volume %d still stands on snapshot %d", h.ID, vol.Origin)
		}
		page, _ := v.SegmentsOfVolume(h.ID, 0, 0)
		for i := range page {
			if g := &page[i]; g.Retired != 0 && g.State != state.Dropped {
				s.Fail("garbage: segment %d of volume %d is retired and still there (map %v, %v)", g.ID, h.ID, g.Map, g.State)
			}
		}
		s.checkGarbage(h, 0)
	}
	s.Rare("nothing left but what is live")
}
