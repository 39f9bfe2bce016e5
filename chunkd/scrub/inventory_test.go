package scrub

import (
	"context"
	"slices"
	"sync"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"google.golang.org/grpc"

	"strake/chunkd/format"
	"strake/chunkd/rebuild"
	"strake/chunkd/shardtest"
	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/pb"
	"strake/proto/stripe"
)

func TestAnInventoryIsDoneOnlyOnceTheLeaderHasItsReports(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		r, heard := shardtest.New(t), &listener{deaf: 2}
		r.Must(r.Disks[0].Remove("shards/" + format.ShardFileName(r.Ref(0, 1).ShardKey, 1)))
		sc := startScrubber(Config{Devices: []rebuild.Device{*workOn(r).Device}, Meta: heard, Cycle: -1})
		defer sc.Close()
		synctest.Wait()
		if sc.Inventory(1).Done {
			t.Error("the inventory is done although its report failed")
		}
		time.Sleep(time.Second)
		if want := []string{"corrupt 5/0.1 device 1 at 0"}; !sc.Inventory(1).Done || !slices.Equal(heard.said, want) {
			t.Errorf("the inventory is %v after the reports %v, want it done after %v", sc.Inventory(1), heard.said, want)
		}
	})
}

// placer is a metadata service that places shard 0 of so many segments on a device. Every thousandth is open.
type placer struct {
	*listener
	segments uint64
}

func (p placer) Do(ctx context.Context, call func(context.Context, pb.MetaClient) error) error {
	return call(ctx, p)
}

func (p placer) CheckShards(_ context.Context, q *pb.CheckShardsRequest, _ ...grpc.CallOption) (*pb.CheckShardsReply, error) {
	reply := &pb.CheckShardsReply{}
	for id := q.After + 1; id <= p.segments && len(reply.Missing) < 4*sweepPage; id++ {
		list := &reply.Missing
		if id%1000 == 0 {
			list = &reply.Unfinalized
		}
		*list = append(*list, &pb.ShardRef{Segment: id, Generation: 1, Device: q.Device})
	}
	return reply, nil
}

func TestAnInventoryReportsEachAbsentShardOnce(t *testing.T) {
	r, meta := shardtest.New(t), placer{&listener{}, 10_000}
	sc := startScrubber(Config{Meta: meta})
	defer sc.Close()
	inventory, err := sc.inventory(t.Context(), workOn(r).Device)
	r.Must(err)
	if len(meta.said) != 9_999 || len(inventory.Unfinalized) != 10 { // The device has one of the shards.
		t.Errorf("%d reports, of which %d are of unfinalized shards; want 9999 and 10", len(meta.said), len(inventory.Unfinalized))
	}
}

// cpuTime returns the processor time that the process has used.
func cpuTime() time.Duration {
	var usage syscall.Rusage
	_ = syscall.Getrusage(syscall.RUSAGE_SELF, &usage) // The arguments are valid.
	return time.Duration(usage.Utime.Nano() + usage.Stime.Nano())
}

// BenchmarkInventory measures what a start with 100,000 shards on a real file system takes in addition, before the
// device counts. The target is 1 s. The server does not wait for it before it serves.
func BenchmarkInventory(b *testing.B) {
	const shards, creators = 100_000, 64
	must := func(err error) {
		if err != nil {
			b.Error(err)
		}
	}
	disk, err := vfs.NewOS(b.TempDir())
	must(err)
	must(store.Format(disk, format.Superblock{Cell: 1, Server: layout.UUID{1}, UUID: layout.UUID{2}}))
	s, err := store.Open(disk, format.Superblock{}, store.Options{})
	must(err)
	var group sync.WaitGroup
	for first := range creators {
		group.Go(func() {
			for id := first + 1; id <= shards && !b.Failed(); id += creators {
				key := layout.ShardKey{Segment: layout.SegmentID(id)}
				must(s.Create(store.ShardSpec{Key: key, Generation: 1, Cell: 1, Volume: 1, Epoch: 1, Geometry: shardtest.Geometry, Length: layout.BlockSize}))
				must(s.Finalize(refFromPB(&pb.ShardRef{Segment: uint64(id), Generation: 1}), 0, stripe.ShardSeal{}))
			}
		})
	}
	group.Wait()
	must(s.Close())
	s, err = store.Open(disk, format.Superblock{}, store.Options{})
	must(err)
	defer s.Close()
	meta := placer{&listener{}, shards}
	sc := startScrubber(Config{Meta: meta})
	defer sc.Close()
	before := cpuTime()
	for b.Loop() {
		_, err := sc.inventory(b.Context(), &rebuild.Device{ID: 1, Store: s})
		must(err)
	}
	b.ReportMetric((cpuTime()-before).Seconds()/float64(b.N), "CPU-s/op")
	if len(meta.said) > 0 {
		b.Errorf("%d shards were reported missing", len(meta.said))
	}
}
