package janitor

import (
	"bytes"
	"context"
	"math/rand/v2"
	"slices"
	"testing"

	"strake/chunkd/format"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// wideRow has units of four blocks, and has lost shard 0.
func wideRow(t *testing.T, odd layout.Seq, first []byte) *row {
	data := make([]byte, 8*layout.BlockSize)
	_, _ = rand.NewChaCha8([32]byte{}).Read(data)
	copy(data, first)
	r := newOpenRowOf(t, odd, data).finalize()
	r.must(r.stores[0].Delete(r.ref(0, 1)))
	return r
}

// flipBlock flips a bit of a shard's block; a second call flips it back.
func (r *row) flipBlock(i layout.ShardIndex, block int) {
	r.must(r.disks[i].FlipBit("shards/"+format.ShardFileName(r.ref(i, 1).ShardKey, 1), int64(block)*layout.BlockSize+17, 3))
}

// partly rebuilds shard 0 at generation 2, with holes if need be.
func (r *row) partly(w Work, inPlace bool) *pb.RebuiltShard {
	q := r.request(0, 2, 1, 2)
	q.Partial, q.InPlace = true, inPlace
	return w.Rebuild(r.t.Context(), q)
}

// lacks wants exactly some blocks of shard 0 to be missing, and these to fail their checksums.
func (r *row) lacks(got *pb.RebuiltShard, want ...int) {
	r.t.Helper()
	if int(got.MissingBlocks) != len(want) || (got.Result.Kind == 0) != (len(want) == 0) {
		r.t.Fatalf("%d blocks are missing (%q), want %v", got.MissingBlocks, got.Result.Message, want)
	}
	right := bytes.Join(r.units[0], nil)
	have := make([]byte, len(right))
	_, err := r.stores[0].Read(r.ref(0, 2), []frame.ReadRange{{Length: uint32(len(have))}}, have)
	r.must(err)
	for i := range len(right) / layout.BlockSize {
		a, b := blockOf(have, i), blockOf(right, i)
		if hole := slices.Contains(want, i); hole && stripe.BlockCRC(a) == stripe.BlockCRC(b) || !hole && !bytes.Equal(a, b) {
			r.t.Errorf("block %d is wrong; a hole: %v", i, hole)
		}
	}
}

func TestRowsBeyondParityLeaveHolesThatALaterRepairFills(t *testing.T) {
	r := wideRow(t, 0, nil)
	for _, block := range []int{0, 5, 6, 11} {
		r.flipBlock(1, block)
	}
	r.lacks(r.partly(r.work(), false), 0, 5, 6, 11)
	r.flipBlock(1, 5)
	r.flipBlock(2, 7) // the new shard has this row already
	r.lacks(r.partly(r.work(), true), 0, 6, 11)
	for _, block := range []int{0, 6, 11} {
		r.flipBlock(1, block)
	}
	r.lacks(r.partly(r.work(), true))
	r.must(r.stores[0].Check())
}

func TestAHoleNeverPassesForABlockWithTheChecksumOfZeros(t *testing.T) {
	block := make([]byte, layout.BlockSize)
	copy(block, []byte{0xf1, 0x76, 0xec, 0x05, 0x01}) // CRC32C's polynomial
	if stripe.BlockCRC(block) != stripe.BlockCRC(make([]byte, layout.BlockSize)) {
		t.Fatal("the block does not have the checksum of zeros")
	}
	r := wideRow(t, 0, bytes.Repeat(block, 8))
	r.flipBlock(1, 2)
	r.lacks(r.partly(r.work(), false), 2)
}

func TestALateRepeatPunchesNoHoleIntoAGoodShard(t *testing.T) {
	r := wideRow(t, 0, nil)
	done := r.partly(r.work(), false)
	r.flipBlock(1, 2)
	r.partly(r.work(), false)
	r.lacks(done)
}

func TestWrongParityCostsOnlyItsRows(t *testing.T) {
	r := wideRow(t, 2, nil)
	r.lacks(r.partly(r.work(), false), 4)
}

// failing is a Remote whose shard 1 fails every read that touches block 5.
type failing struct {
	*row
	kind errs.Kind
}

func (f failing) Read(ctx context.Context, addr string, ref frame.ShardRef, ranges []frame.ReadRange, buf []byte) error {
	const bad = 5 * layout.BlockSize
	for _, g := range ranges {
		if ref.Shard == 1 && g.Offset <= bad && bad < g.Offset+layout.ShardOffset(g.Length) {
			return errs.New(f.kind, "read", "failed")
		}
	}
	return f.row.Read(ctx, addr, ref, ranges, buf)
}

func TestAnUnreadableSectorCostsOnlyItsRow(t *testing.T) {
	r := wideRow(t, 0, nil)
	w := r.work()
	w.Remote = failing{r, errs.Corrupt}
	r.lacks(r.partly(w, false), 5)
}

func TestASourceThatMayAnswerLaterLeavesNoHole(t *testing.T) {
	for _, kind := range []errs.Kind{errs.Unavailable, errs.Overloaded} {
		r := wideRow(t, 0, nil)
		w := r.work()
		w.Remote = failing{r, kind}
		if got := r.partly(w, false); got.Result.Kind == 0 || got.MissingBlocks != 0 || r.stores[0].Usage().Reserved != 0 {
			t.Errorf("%v: %v, want a failure that keeps nothing", kind, got)
		}
	}
}

// The older generation stays even if its own block is bad too: a disk that fails its
// reads for a while looks the same.
func TestAnOlderGenerationNeverMakesWayForAShardWithHoles(t *testing.T) {
	r := newRow(t)
	r.flipBlock(1, 1)
	if got := r.partly(r.work(), false); got.MissingBlocks != 0 || !r.reads(1) {
		t.Fatalf("%v; the older generation reads back: %v", got, r.reads(1))
	}
	r.flipBlock(0, 1)
	got := r.partly(r.work(), false)
	if r.flipBlock(0, 1); got.MissingBlocks != 0 || !r.reads(1) {
		t.Fatalf("%v; the older generation reads back: %v", got, r.reads(1))
	}
}

func TestADataShardThatIsIntactIsClearedWithoutAnyParity(t *testing.T) {
	r := newRow(t)
	q := r.request(0, 1, 1)
	q.InPlace = true
	if got := r.work().Rebuild(t.Context(), q).Result; got.Kind != 0 {
		t.Error(got.Message)
	}
}
