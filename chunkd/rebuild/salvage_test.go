package rebuild

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"strake/chunkd/format"
	"strake/chunkd/shardtest"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// wideRow has units of four blocks, and has lost shard 0.
func wideRow(t *testing.T, odd layout.Seq, first []byte) *shardtest.Segment {
	data := make([]byte, 8*layout.BlockSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	copy(data, first)
	r := shardtest.NewOpenWith(t, odd, data).Finalize()
	r.Must(r.Stores[0].Delete(r.Ref(0, 1)))
	return r
}

// flipBlock flips a bit of a shard's block; a second call flips it back.
func flipBlock(r *shardtest.Segment, i layout.ShardIndex, block int) {
	r.Must(r.Disks[i].FlipBit("shards/"+format.ShardFileName(r.Ref(i, 1).ShardKey, 1), int64(block)*layout.BlockSize+17, 3))
}

// rebuildPartly rebuilds shard 0 at generation 2, with holes if need be.
func rebuildPartly(r *shardtest.Segment, w Work, inPlace bool) *pb.RebuiltShard {
	q := r.Request(0, 2, 1, 2)
	q.Partial, q.InPlace = true, inPlace
	return w.Rebuild(r.T.Context(), q)
}

// expectHoles wants exactly some blocks of shard 0 to be missing, and these to fail their checksums.
func expectHoles(r *shardtest.Segment, got *pb.RebuiltShard, want ...int) {
	r.T.Helper()
	if int(got.MissingBlocks) != len(want) || (got.Result.Kind == 0) != (len(want) == 0) {
		r.T.Fatalf("%d blocks are missing (%q), want %v", got.MissingBlocks, got.Result.Message, want)
	}
	right := bytes.Join(r.Units[0], nil)
	have := make([]byte, len(right))
	_, err := r.Stores[0].Read(r.Ref(0, 2), []frame.ReadRange{{Length: uint32(len(have))}}, have)
	r.Must(err)
	for i := range len(right) / layout.BlockSize {
		a, b := blockOf(have, i), blockOf(right, i)
		if hole := slices.Contains(want, i); hole && stripe.BlockCRC(a) == stripe.BlockCRC(b) || !hole && !bytes.Equal(a, b) {
			r.T.Errorf("block %d is wrong; a hole: %v", i, hole)
		}
	}
}

func TestRowsBeyondParityLeaveHolesThatALaterRepairFills(t *testing.T) {
	r := wideRow(t, 0, nil)
	for _, block := range []int{0, 5, 6, 11} {
		flipBlock(r, 1, block)
	}
	expectHoles(r, rebuildPartly(r, workFor(r), false), 0, 5, 6, 11)
	flipBlock(r, 1, 5)
	flipBlock(r, 2, 7) // the new shard has this row already
	expectHoles(r, rebuildPartly(r, workFor(r), true), 0, 6, 11)
	for _, block := range []int{0, 6, 11} {
		flipBlock(r, 1, block)
	}
	expectHoles(r, rebuildPartly(r, workFor(r), true))
	r.Must(r.Stores[0].Check())
}

func blockWithTheChecksumOfZeros(t *testing.T) []byte {
	block := make([]byte, layout.BlockSize)
	copy(block, []byte{0xf1, 0x76, 0xec, 0x05, 0x01}) // CRC32C's polynomial
	if stripe.BlockCRC(block) != stripe.BlockCRC(make([]byte, layout.BlockSize)) {
		t.Fatal("the block does not have the checksum of zeros")
	}
	return block
}

func TestAHoleNeverPassesForABlockWithTheChecksumOfZeros(t *testing.T) {
	r := wideRow(t, 0, bytes.Repeat(blockWithTheChecksumOfZeros(t), 8))
	flipBlock(r, 1, 2)
	expectHoles(r, rebuildPartly(r, workFor(r), false), 2)
}

func TestALateRepeatPunchesNoHoleIntoAGoodShard(t *testing.T) {
	r := wideRow(t, 0, nil)
	done := rebuildPartly(r, workFor(r), false)
	flipBlock(r, 1, 2)
	rebuildPartly(r, workFor(r), false)
	expectHoles(r, done)
}

func TestWrongParityCostsOnlyItsRows(t *testing.T) {
	r := wideRow(t, 2, nil)
	expectHoles(r, rebuildPartly(r, workFor(r), false), 4)
}

// failing is a Remote whose shard 1 fails every read that touches block 5.
type failing struct {
	*shardtest.Segment
	kind errs.Kind
}

func (f failing) Read(ctx context.Context, addr string, ref frame.ShardRef, ranges []frame.ReadRange, buf []byte) error {
	const bad = 5 * layout.BlockSize
	for _, g := range ranges {
		if ref.Shard == 1 && g.Offset <= bad && bad < g.Offset+layout.ShardOffset(g.Length) {
			return errs.New(f.kind, "read", "failed")
		}
	}
	return f.Segment.Read(ctx, addr, ref, ranges, buf)
}

func TestAnUnreadableSectorCostsOnlyItsRow(t *testing.T) {
	r := wideRow(t, 0, nil)
	w := workFor(r)
	w.Remote = failing{r, errs.Corrupt}
	expectHoles(r, rebuildPartly(r, w, false), 5)
}

func TestASourceThatMayAnswerLaterLeavesNoHole(t *testing.T) {
	for _, kind := range []errs.Kind{errs.Unavailable, errs.Overloaded} {
		r := wideRow(t, 0, nil)
		w := workFor(r)
		w.Remote = failing{r, kind}
		if got := rebuildPartly(r, w, false); got.Result.Kind == 0 || got.MissingBlocks != 0 || r.Stores[0].Usage().Reserved != 0 {
			t.Errorf("%v: %v, want a failure that keeps nothing", kind, got)
		}
	}
}

// The older generation stays even if its own block is bad too: a disk that fails its
// reads for a while looks the same.
func TestAnOlderGenerationNeverMakesWayForAShardWithHoles(t *testing.T) {
	r := shardtest.New(t)
	flipBlock(r, 1, 1)
	if got := rebuildPartly(r, workFor(r), false); got.MissingBlocks != 0 || !r.ReadsBack(1) {
		t.Fatalf("%v; the older generation reads back: %v", got, r.ReadsBack(1))
	}
	flipBlock(r, 0, 1)
	got := rebuildPartly(r, workFor(r), false)
	if flipBlock(r, 0, 1); got.MissingBlocks != 0 || !r.ReadsBack(1) {
		t.Fatalf("%v; the older generation reads back: %v", got, r.ReadsBack(1))
	}
}

func TestADataShardThatIsIntactIsClearedWithoutAnyParity(t *testing.T) {
	r := shardtest.New(t)
	q := r.Request(0, 1, 1)
	q.InPlace = true
	if got := workFor(r).Rebuild(t.Context(), q).Result; got.Kind != 0 {
		t.Error(got.Message)
	}
}

// A server that has lost a record of its append log has no trace of that stripe, and its file has zeros there.
func TestARepairDoesNotTakeAnUnwrittenPlaceForABlockWithTheChecksumOfZeros(t *testing.T) {
	r := wideRow(t, 0, bytes.Repeat(blockWithTheChecksumOfZeros(t), 8))
	r.Must(r.Stores[0].Create(store.ShardSpec{Key: r.Ref(0, 2).ShardKey, Generation: 2, Cell: shardtest.Cell, Volume: 1, Epoch: 1,
		Geometry: shardtest.Geometry, Length: 1 << 20}))
	flipBlock(r, 1, 2) // No comparison of that row can then correct the mistake.
	expectHoles(r, rebuildPartly(r, workFor(r), true), 2)
}
