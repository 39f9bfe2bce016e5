package meta

import (
	"testing"

	"strake/internal/errs"
	"strake/proto/pb"
)

// heldUp gives a sealed segment of 2+1 whose finalization has timed out at one server.
// finish lets that answer, and waits until the segment is finalized.
func heldUp(t *testing.T) (c *apiClient, seg *pb.Segment, finish func()) {
	_, c, servers := chunks(t, 3)
	w := write(c, "a", 2, 1)
	w.keep()
	seg = must(c, pb.MetaClient.AllocateSegments, w.request(1)).Segments[0]
	servers[0].setSlow(true)
	must(c, pb.MetaClient.SealSegments, &pb.SealSegmentsRequest{
		Command: w.command(), Volume: w.volume, Epoch: w.epoch, Seals: []*pb.Seal{seal(seg, 1, 3, 3)},
	})
	eventually(t, "a call has timed out", servers[0].hasTimedOut)
	return c, seg, func() {
		servers[0].setSlow(false)
		eventually(t, "the segment is finalized", func() bool {
			return must(c, pb.MetaClient.GetSegments, &pb.GetSegmentsRequest{Ids: []uint64{seg.Id}}).Segments[0].Finalized
		})
	}
}

// TestCorruptShardsOfASealedSegmentAreMarkedAtOnce, and it is finalized though they are more than m.
func TestCorruptShardsOfASealedSegmentAreMarkedAtOnce(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, seg, finish := heldUp(t)
		for shard, at := range seg.Placements[:2] {
			ref := &pb.ShardRef{Segment: seg.Id, Shard: uint32(shard), Generation: at.Generation, Device: at.Device}
			must(c, pb.MetaClient.ReportShards, &pb.ReportShardsRequest{Reports: []*pb.ShardReport{{Shard: ref, Kind: uint32(errs.Corrupt)}}})
		}
		if got := markedLost(c); got != 2 {
			t.Errorf("%d shards are marked lost, want 2", got)
		}
		finish()
	})
}

func TestAFinalizationThatTimesOutCostsNoShard(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c, _, finish := heldUp(t)
		finish()
		if got := markedLost(c); got != 0 {
			t.Errorf("%d shards are marked lost", got)
		}
	})
}

func markedLost(c *apiClient) (shards int) {
	for _, e := range must(c, pb.MetaClient.ListEvents, &pb.ListEventsRequest{}).Events {
		if e.Name == "shard-lost" {
			shards++
		}
	}
	return shards
}
