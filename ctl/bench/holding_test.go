package bench

import (
	"testing"

	"strake/proto/pb"
)

// TestAServerWithATypicalShareIsStopped: the first server holds parity alone, so
// that without it no read would be degraded; the second holds most of the data.
func TestAServerWithATypicalShareIsStopped(t *testing.T) {
	addresses := []string{"a", "b", "c", "d"}
	var servers []*pb.ServerAddress
	for i, a := range addresses {
		servers = append(servers, &pb.ServerAddress{Server: uint64(i + 1), DataAddress: a})
	}
	segment := func(length uint64, sealed bool, on ...uint64) *pb.Segment {
		s := &pb.Segment{Geometry: &pb.Geometry{K: 2, M: 1}}
		if sealed {
			s.Seal = &pb.Seal{}
		}
		for _, id := range on {
			s.Placements = append(s.Placements, &pb.Placement{Server: id})
			if sealed {
				s.Seal.Shards = append(s.Seal.Shards, &pb.ShardSeal{Length: length})
			}
		}
		return s
	}
	pages := segment(1000, true, 1, 4, 2)
	pages.Map = true
	held := holding{}
	held.add([]*pb.Segment{segment(10, true, 2, 3, 1), segment(30, true, 2, 4, 1), segment(99, false, 1, 3, 2), pages}, servers)
	if held["a"] != 0 || held["b"] != 40 || held["c"] != 10 || held["d"] != 30 {
		t.Errorf("data lies as %v", held)
	}
	if place, share := held.typical(addresses); addresses[place] != "c" && addresses[place] != "d" || share < 0.1 {
		t.Errorf("server %s with %g of the data is stopped", addresses[place], share)
	}
	if place, share := (holding{}).typical(addresses); place != 0 || share != 0 {
		t.Errorf("with no data anywhere, server %d with %g of it", place, share)
	}
}
