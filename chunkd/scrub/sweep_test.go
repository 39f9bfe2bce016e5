package scrub

import (
	"context"
	"sync/atomic"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/chunkd/rebuild"
	"strake/chunkd/shardtest"
	"strake/chunkd/store"
	"strake/proto/frame"
	"strake/proto/pb"
)

// empty is a store without shards that tells when they are listed.
type empty struct {
	rebuild.Store
	listed func()
}

func (empty) CheckFile(frame.ShardRef) error   { return nil }
func (empty) CheckLength(frame.ShardRef) error { return nil }
func (empty) CheckDirectory()                  {}
func (empty) MoveLog()                         {}
func (e empty) Each(func(store.Stat) bool)     { e.listed() }
func (empty) Err() error                       { return nil }

func TestADiskThatHangsHoldsNoOthersSweepUp(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var hung, sound atomic.Int32
		answers := make(chan struct{})
		sc := startScrubber(Config{Meta: &listener{}, Cycle: -1, SweepEvery: time.Hour, Devices: []rebuild.Device{
			{ID: 1, Store: empty{listed: func() { hung.Add(1); <-answers }}},
			{ID: 2, Store: empty{listed: func() { sound.Add(1) }}},
		}})
		defer sc.Close()
		defer close(answers)
		time.Sleep(150 * time.Minute)
		if hung.Load() != 2 || sound.Load() != 1+3*2 { // The inventory lists once, and a sweep twice.
			t.Errorf("%d listings of the disk that hangs and %d of the other, want 2 and 7", hung.Load(), sound.Load())
		}
	})
}

func TestEachRestoreIsFollowedByOneSweep(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var sweeps atomic.Int32
		sc := startScrubber(Config{Meta: &listener{}, Cycle: -1, Devices: []rebuild.Device{{ID: 1, Store: empty{listed: func() { sweeps.Add(1) }}}}})
		defer sc.Close()
		for _, number := range []uint64{0, 0, 7, 7, 9} {
			sc.Restored(number)
			time.Sleep(time.Minute)
		}
		if sweeps.Load() != 1+3*2 {
			t.Errorf("%d listings, want one by the inventory, two by the first sweep and two after each of two restores", sweeps.Load())
		}
	})
}

func TestAStrayIsProvedByItsOwnSealAlone(t *testing.T) {
	r := shardtest.New(t)
	d, seal := workOn(r).Device, r.Request(0, 1).Seal.Shards[0]
	r.Must(d.VerifySealed(t.Context(), r.Ref(0, 1), seal))
	seal.Digest[0]++
	if err := d.VerifySealed(t.Context(), r.Ref(0, 1), seal); err == nil || !r.ReadsBack(1) {
		t.Errorf("got %v under another seal; want an error, and the shard as it was", err)
	}
}

// curt is a metadata service that places a shard of so many segments on a device, and names
// a page of them at a time.
type curt struct {
	*listener
	segments uint64
}

func (c curt) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, c)
}

func (c curt) CheckShards(_ context.Context, q *pb.CheckShardsRequest, _ ...grpc.CallOption) (*pb.CheckShardsReply, error) {
	reply := &pb.CheckShardsReply{}
	for id := q.After + 1; id <= min(c.segments, q.After+sweepPage); id++ {
		reply.Missing = append(reply.Missing, &pb.ShardRef{Segment: id, Shard: 1, Generation: 1})
	}
	return reply, nil
}

func TestOneSweepMissesMoreShardsThanAnAnswerNames(t *testing.T) {
	r, meta := shardtest.New(t), curt{&listener{}, 2*sweepPage + 1}
	sc := startScrubber(Config{Meta: meta})
	defer sc.Close()
	missed := 0
	_, err := sc.sweep(t.Context(), workOn(r).Device, func(list []*pb.ShardReport) { missed += len(list) })
	if err != nil || missed != int(meta.segments) {
		t.Errorf("%d reported, %v; want %d", missed, err, meta.segments)
	}
}
