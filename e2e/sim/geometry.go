package sim

import (
	"context"
	"time"

	"strake/internal/layout"
	"strake/proto/pb"
)

// changeGeometries gives volumes other geometries until the cell is healed, often before their last change has
// ended. Each geometry has at least the parity that the seed's faults assume.
func (s *Sim) changeGeometries() {
	s.After(s.Between(500*time.Millisecond, 8*time.Second), func() {
		if s.Healed {
			return
		}
		if heads := s.heads(); s.meta.leader >= 0 {
			v, _ := s.meta.view().Volume(heads[s.Rand.IntN(len(heads))].ID)
			k, m := 2+s.Rand.IntN(3), s.parity+s.Rand.IntN(3-s.parity)
			s.Note("change geometry", uint64(v.ID), uint64(k), uint64(m))
			t := s.meta.term
			t.rt.Go(func() {
				_, err := t.serve(context.Background(), &pb.SetGeometryRequest{Name: v.Name, K: uint32(k), M: uint32(m)})
				if err == nil && v.StoredBytes > 0 && v.Geometry != (layout.Geometry{K: uint8(k), M: uint8(m)}) {
					s.Rare("a volume with data changed its geometry")
				}
			})
		}
		s.changeGeometries()
	})
}

// reshaping returns a volume with data in a former geometry, or 0. Rewriting waits for lost servers.
func (s *Sim) reshaping() layout.VolumeID {
	view := s.meta.view()
	for _, h := range s.heads() {
		if v, ok := view.Volume(h.ID); ok && s.widest(v.Geometry) == int(v.Geometry.K) {
			if segments, _ := view.Reshaping(&v); segments > 0 {
				return v.ID
			}
		}
	}
	return 0
}
