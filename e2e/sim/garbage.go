package sim

import (
	"strake/e2e/sim/oracle"
	"strake/e2e/sim/workload"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
)

// These checks verify that garbage is collected: after a bounded number of rounds, a volume's segments store
// little more than its content needs. The content is taken from the history, not from the client's map.
// held.go checks what snapshots hold.

// maxRounds bounds the cleaning rounds of a volume without writers.
const maxRounds = 16

// cleanAll cleans every volume.
func (s *Sim) cleanAll(x *workload.Script) {
	for _, h := range s.heads() {
		v, err := x.Client.Cell.OpenWriter(h.Name, true)
		if err != nil {
			s.Fail("volume %d can't be opened for cleaning in a healed cell: %v", h.ID, err)
			return
		}
		s.Opened(v)
		held := s.meta.view().FrozenSeq(h.ID)
		r, rounds, err := v.Clean()
		if errs.KindOf(err) == errs.NoSpace && r.Inherits > 0 && s.cannotFit(h.ID, r.Inherits) {
			s.unflattened = true
			err = nil
		}
		if err != nil || rounds > maxRounds {
			s.Fail("garbage: volume %d: cleaning ended after %d rounds with %d bytes of garbage: %v", h.ID, rounds, r.Garbage, err)
		}
		if err := v.Close(); err != nil {
			s.Fail("volume %d can't be closed after cleaning: %v", h.ID, err)
		}
		s.checkGarbage(h, held)
		s.checkHeld(x, h)
	}
}

// checkGarbage compares what a volume's own segments store with what its content needs. It leaves out what
// snapshots held when the cleaning began: a removed snapshot is freed as soon as its last clone is flattened,
// which may be too late for this cleaning.
func (s *Sim) checkGarbage(h *oracle.History, held layout.Seq) {
	v := s.meta.view()
	vol, _ := v.Volume(h.ID)
	live := h.LiveBlocks()
	stored, row := int64(0), int64(vol.Geometry.Shards())*layout.BlockSize
	rounding := row // padding in the last rows of stripes
	page, _ := v.SegmentsOfVolume(h.ID, 0, 0)
	for i := range page {
		g := &page[i]
		if g.Map || g.Retired != 0 || g.State != state.Sealed && g.State != state.Finalized || g.Seal.First <= held {
			continue
		}
		rounding += row
		for _, sh := range g.Seal.Shards {
			stored += int64(sh.Length)
		}
	}
	k := s.widest(vol.Geometry)
	needs := int64((live+k-1)/k) * int64(k+int(vol.Geometry.M)) * layout.BlockSize
	s.Note("garbage", uint64(h.ID), uint64(live), uint64(stored), uint64(needs))
	// Segments whose cleaning would free less than 5% are left as they are.
	if most := needs + needs/20 + stored/20 + minGarbage + rounding; stored > most {
		s.Fail("garbage: volume %d: %d live blocks need %d bytes, its segments store %d, at most %d are fine", h.ID, live, needs, stored, most)
	}
}

// widest is how many data shards a segment may have with the servers that are left.
func (s *Sim) widest(g layout.Geometry) int {
	alive := 0
	for _, c := range s.chunks {
		if !c.lost {
			alive++
		}
	}
	return min(int(g.K), alive-int(g.M))
}
