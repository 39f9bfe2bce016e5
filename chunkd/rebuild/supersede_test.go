package rebuild

import (
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/shardtest"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

// workFor works on shard 0's store, and finds the others in theirs.
func workFor(r *shardtest.Segment) Work {
	return Work{Device: &Device{ID: 1, Store: r.Stores[0], Sched: &shardtest.Scheduler{Bytes: 1 << 20}}, Coders: &r.Coders, Remote: r, Pace: shardtest.Unlimited, Together: shardtest.InOrder}
}

// rebuildShard0 makes shard 0 at a generation where it lies at generation 1.
func rebuildShard0(r *shardtest.Segment, g layout.Generation) errs.Kind {
	return errs.Kind(workFor(r).Rebuild(r.T.Context(), r.Request(0, g, 1, 2)).Result.Kind)
}

// TestAnOlderGenerationMakesWay: the last device that is left for a lost shard holds an
// older generation of it.
func TestAnOlderGenerationMakesWay(t *testing.T) {
	r := shardtest.New(t)
	if kind := rebuildShard0(r, 3); kind != errs.OK || !r.ReadsBack(3) {
		t.Fatalf("the rebuild: %v; generation 3 reads back: %v", kind, r.ReadsBack(3))
	}
	if kind := rebuildShard0(r, 2); kind != errs.Conflict || !r.ReadsBack(3) {
		t.Fatalf("a late call for generation 2: %v; generation 3 reads back: %v", kind, r.ReadsBack(3))
	}
	r.Must(r.Stores[0].Check())
}

// TestAnOlderGenerationStaysUntilTheNewOneIsProved: a source is damaged, and the older
// generation may be the last good copy.
func TestAnOlderGenerationStaysUntilTheNewOneIsProved(t *testing.T) {
	r := shardtest.New(t)
	path := "shards/" + format.ShardFileName(r.Ref(1, 1).ShardKey, 1)
	r.Must(r.Disks[1].FlipBit(path, 2*layout.BlockSize+17, 3)) // the last stripe
	if kind := rebuildShard0(r, 3); kind == errs.OK || !r.ReadsBack(1) {
		t.Fatalf("the rebuild from damaged sources: %v; the older generation reads back: %v", kind, r.ReadsBack(1))
	}
}

// TestARebuildThatFailsKeepsNoRoom, unless its shard was made before and may be placed.
func TestARebuildThatFailsKeepsNoRoom(t *testing.T) {
	r := shardtest.New(t)
	r.Must(r.Stores[0].Delete(r.Ref(0, 1)))
	rot := func() { r.Must(r.Disks[1].FlipBit("shards/"+format.ShardFileName(r.Ref(1, 1).ShardKey, 1), 17, 3)) }
	rot()
	if kind, kept := rebuildShard0(r, 2), r.Stores[0].Usage().Reserved; kind == errs.OK || kept > 0 {
		t.Errorf("the rebuild from damaged sources: %v; it keeps %d bytes", kind, kept)
	}
	rot() // and back
	if kind := rebuildShard0(r, 2); kind != errs.OK {
		t.Fatalf("the rebuild from sound sources: %v", kind)
	}
	rot()
	if kind := rebuildShard0(r, 2); kind == errs.OK || !r.ReadsBack(2) {
		t.Errorf("a late repeat from damaged sources: %v; the shard reads back: %v", kind, r.ReadsBack(2))
	}
}

// failingDisk is a store whose disk refuses calls for now.
type failingDisk struct{ *store.Store }

func (failingDisk) CheckFile(frame.ShardRef) error {
	return errs.New(errs.Unavailable, "", "input/output error")
}

func TestAnOlderGenerationStaysWhileItsDiskFails(t *testing.T) {
	r := shardtest.New(t)
	w := workFor(r)
	w.Device.Store = failingDisk{r.Stores[0]}
	if got := w.Rebuild(t.Context(), r.Request(0, 3, 1, 2)); errs.Kind(got.Result.Kind) != errs.Unavailable || !r.ReadsBack(1) {
		t.Fatalf("the rebuild: %v; the older generation reads back: %v", got.Result, r.ReadsBack(1))
	}
}
