package repair

import (
	"testing"
	"time"

	"strake/internal/layout"
	"strake/proto/pb"
)

func TestARebuildThatIsNotUrgentHasTimeForTheLongestShard(t *testing.T) {
	const tasks, floor = 4, 4 << 20
	rb := &Rebuilder{Timeout: 30 * time.Minute}
	for _, k := range []uint32{1, 4, layout.MaxData} {
		r := &pb.RebuildShard{Target: &pb.ShardSpec{Length: layout.MaxShardLength, Geometry: &pb.Geometry{K: k, M: 2}}}
		takes := time.Duration(tasks*(2+k)) * (layout.MaxShardLength / floor) * time.Second
		if got := rb.timeout(r); got < takes {
			t.Errorf("%d+2: it has %v, and takes %v", k, got, takes)
		}
		if r.Urgent = true; rb.timeout(r) != rb.Timeout {
			t.Errorf("%d+2: an urgent one may hang for %v, want %v", k, rb.timeout(r), rb.Timeout)
		}
	}
}
