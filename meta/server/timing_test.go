package server

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/proto/pb"
)

func TestARebuildThatRestsHasTimeForTheLongestShard(t *testing.T) {
	const tasks, floor = 4, 4 << 20
	timing := Timing{}.withDefaults()
	for _, k := range []uint32{1, 4, layout.MaxData} {
		r := &pb.RebuildShard{Target: &pb.ShardSpec{Length: layout.MaxShardLength, Geometry: &pb.Geometry{K: k, M: 2}}}
		takes := time.Duration(tasks*(2+k)) * (layout.MaxShardLength / floor) * time.Second
		if got := timing.rebuildCall(r); got < takes {
			t.Errorf("%d+2: it has %v, and takes %v", k, got, takes)
		}
		if r.Urgent = true; timing.rebuildCall(r) != timing.RebuildCall {
			t.Errorf("%d+2: an urgent one may hang for %v, want %v", k, timing.rebuildCall(r), timing.RebuildCall)
		}
	}
}
