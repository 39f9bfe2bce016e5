package chunkd

import (
	"context"
	"testing"
	"testing/synctest"

	"strake/chunkd/rebuild"
	"strake/chunkd/shardtest"
	"strake/internal/errs"
	"strake/proto/pb"
)

// noLeader is a metadata service that never answers.
type noLeader struct{}

func (noLeader) Do(context.Context, func(context.Context, pb.MetaClient) error) error {
	return errs.New(errs.Unavailable, "", "no leader")
}

func TestAClosedJanitorRefusesRebuilds(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		segment := shardtest.New(t)
		j := NewJanitor(JanitorConfig{Meta: noLeader{}, ScrubCycle: -1, Devices: []rebuild.Device{{ID: 1, Store: segment.Stores[0], Sched: &shardtest.Scheduler{Bytes: 1 << 20}}}})
		if status, err := j.Scrub(t.Context(), &pb.ScrubRequest{}); err != nil || len(status.Devices) != 1 {
			t.Errorf("scrub status: %v, %v", status, err)
		}
		j.Close()
		reply, err := j.RebuildShards(t.Context(), &pb.RebuildShardsRequest{Shards: []*pb.RebuildShard{segment.Request(0, 2, 1, 2)}})
		if err != nil || errs.Kind(reply.Results[0].Result.Kind) != errs.Closed {
			t.Errorf("got %v, %v; want closed", reply, err)
		}
	})
}
