package sim

import (
	"strake/client/simclient"
	"strake/e2e/sim/oracle"
	"strake/e2e/sim/workload"
	"strake/internal/layout"
	"strake/meta/state"
)

// checkHeld checks that a cleaned volume uses little more space than the blocks to which it and its
// snapshots refer. It ignores the segments of a snapshot that has a clone or is open for reading.
func (s *Sim) checkHeld(x *workload.Script, h *oracle.History) {
	view := s.meta.view()
	var inUse []*state.Frozen
	referred, views := map[simclient.Place]bool{}, int64(1)
	refer := func(v *simclient.Volume, err error) {
		var places []simclient.Place
		if err == nil {
			places, err = v.Places(layout.BlockCount(s.Blocks))
			_ = v.Close() // closing a reader does not fail
		}
		if err != nil {
			s.Fail("a map of volume %d can't be read in a healed cell: %v", h.ID, err)
		}
		for _, p := range places {
			referred[p] = true
		}
	}
	for f := range view.NewestFirst(h.ID) {
		if branches, read := view.StandOn(f.ID); read || len(branches) > 0 {
			inUse = append(inUse, f)
		} else {
			refer(x.Client.Cell.OpenSnapshot(h.Name, f.Name))
			views++
		}
	}
	refer(x.Client.Cell.OpenReader(h.Name))
	if now, _ := s.meta.view().Volume(h.ID); views > 1 && now.Holder == 0 && s.Err == nil {
		if then, _ := view.Volume(h.ID); then.Root.Number == now.Root.Number { // no janitor has moved blocks meanwhile
			s.compareHeld(view, &then, referred, inUse, views)
		}
	}
}

func (s *Sim) compareHeld(view *state.View, v *state.Volume, referred map[simclient.Place]bool, inUse []*state.Frozen, views int64) {
	row := int64(v.Geometry.Shards()) * layout.BlockSize
	counted, stored, rounding := map[layout.SegmentID]bool{}, int64(0), row*views*int64(max(1, v.Root.Pages)) // the snapshots' own maps
	for g := range view.AllOfVolume(v.ID) {
		used := false
		for _, f := range inUse {
			used = used || f.Needs(g)
		}
		if !used && !g.Map && view.Needed(g) && !g.Unsealed() {
			counted[g.ID], stored, rounding = true, stored+int64(g.Seal.StoredBytes()), rounding+row
		}
	}
	live := 0
	for p := range referred {
		if counted[p.Segment] {
			live++
		}
	}
	k := s.widest(v.Geometry)
	needs := int64((live+k-1)/k) * int64(k+int(v.Geometry.M)) * layout.BlockSize
	s.Rare("the space of snapshots checked")
	if most := needs + needs/8 + minGarbage + rounding + views*row; stored > most {
		s.Fail("garbage: volume %d and its snapshots refer to %d blocks, which need %d bytes; %d are stored, at most %d are fine", v.ID, live, needs, stored, most)
	}
}
