package blocksum

import (
	"bytes"
	"fmt"
	"math"
	"slices"
	"testing"

	"strake/internal/layout"
	"strake/proto/blocksum/selfsum"
	"strake/proto/stripe"
)

var place = Place{layout.ShardKey{Segment: 7, Shard: 2}, 3 * layout.BlockSize}

func selfSummed(fill byte) []byte {
	return selfsum.Blocks(bytes.Repeat([]byte{fill}, layout.BlockSize))
}

func sumOf(block []byte) Sum { return Sum{CRC: stripe.BlockCRC(block), Hash: Bind(Hash(block), place)} }

func TestStoredAndSentValuesAreFrozen(t *testing.T) {
	hash := Hash(selfSummed(1))
	got := fmt.Sprintf("%08x %08x %x", hash, Digest([]uint32{hash, 2}), AppendReply(nil, []Sum{{1, Bind(hash, place), TagOf(5)}}, 4))
	if want := "cc5fc425 3c8a940e 01000000e0a402b40600000004000000"; got != want {
		t.Errorf("got %q, want %q", got, want)
	}
}

func TestABlockMatchesOnlyItsOwnSumAndPlace(t *testing.T) {
	block, other := selfSummed(1), selfSummed(2)
	sum := sumOf(block)
	if stripe.BlockCRC(other) != sum.CRC {
		t.Fatal("the two blocks should have one CRC")
	}
	if !sum.Matches(block, place) || sum.Matches(other, place) {
		t.Error("the sum does not tell the two blocks apart")
	}
	for _, elsewhere := range []Place{place.Plus(1), {layout.ShardKey{Segment: 7, Shard: 3}, place.Offset}, {layout.ShardKey{Segment: 8, Shard: 2}, place.Offset}} {
		if sum.Matches(block, elsewhere) {
			t.Errorf("the block and its sum pass at %+v", elsewhere)
		}
	}
}

func TestAWrongBlockFailsItsCRCHoweverOftenItIsSpoiled(t *testing.T) {
	right, wrong := selfSummed(1), selfSummed(2)
	sum := sumOf(right)
	for i := range 3 {
		sum.Spoil(right, place)
		sum.Spoil(wrong, place)
		if !bytes.Equal(right, selfSummed(1)) || stripe.BlockCRC(wrong) == sum.CRC {
			t.Fatalf("after %d calls, the right block has changed or the wrong one passes", i+1)
		}
	}
}

func TestADigestDependsOnTheOrderOfBlocks(t *testing.T) {
	if Digest([]uint32{1, 2}) == Digest([]uint32{2, 1}) {
		t.Error("two blocks can be exchanged")
	}
}

func TestTagsFollowTheWriteRanges(t *testing.T) {
	h := &stripe.Header{Offset: layout.BlockSize, Shape: layout.Shape{Unit: 3 * layout.BlockSize, Data: 0b101}, Ranges: []stripe.Range{
		{Start: 10, Count: 2, Kind: stripe.Write}, {Start: 50, Count: 9, Kind: stripe.Discard}, {Start: math.MaxUint32 - 2, Count: 3, Kind: stripe.Write}}}
	for shard, want := range map[layout.ShardIndex][]Tag{0: {11, 12, math.MaxUint32 - 1}, 2: {math.MaxUint32, 1, NoTag}, 4: {NoTag, NoTag, NoTag}} {
		for row := range want {
			tags := TagsFrom(h, shard, h.Offset+layout.ShardOffset(row*layout.BlockSize))
			var got []Tag
			for range want[row:] {
				got = append(got, tags.Next())
			}
			if !slices.Equal(got, want[row:]) {
				t.Errorf("shard %d from row %d: got %v, want %v", shard, row, got, want[row:])
			}
		}
	}
	if got := TagOf(math.MaxUint32 - 2).Plus(2); got != 1 {
		t.Errorf("the tag after the wrap is %d, want 1", got)
	}
}

func FuzzDecodeReply(f *testing.F) {
	f.Add(AppendReply([]byte("headers"), []Sum{{1, 2, 3}}, 4), uint8(1), true)
	f.Add([]byte{1, 2, 3, 4}, uint8(1), false)
	f.Fuzz(func(t *testing.T, meta []byte, blocks uint8, complete bool) {
		r, rest, err := DecodeReply(meta, int(blocks)*layout.BlockSize, complete)
		if err != nil {
			return
		}
		var sums []Sum
		for i := range int(blocks) {
			sums = append(sums, r.At(i))
		}
		if again := AppendReply(slices.Clone(rest), sums, r.Revision); complete && !bytes.Equal(again, meta) {
			t.Errorf("%x was encoded again as %x", meta, again)
		}
	})
}

func BenchmarkMatches(b *testing.B) {
	block := selfSummed(1)
	for name, sum := range map[string]Sum{"crc": {CRC: stripe.BlockCRC(block)}, "crc and hash": sumOf(block)} {
		b.Run(name, func(b *testing.B) {
			for b.Loop() {
				sum.Matches(block, place)
			}
		})
	}
}
