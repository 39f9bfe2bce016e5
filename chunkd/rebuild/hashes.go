package rebuild

import (
	"context"
	"slices"

	"strake/chunkd/store"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
	"strake/proto/stripe"
)

// sumStore is a Store that exposes its blocks' checksums. *store.Store implements it.
type sumStore interface {
	OpenSource(src *store.Source, ref frame.ShardRef, ranges []frame.ReadRange, checksums bool) error
}

// readOwnBlocks reads the target's device, for a caller that checks the blocks against the CRCs in other
// shards' headers. The shard may have lost a stripe without a trace, so unwritten ranges must fail that CRC
// check.
func (t *operation) readOwnBlocks(ctx context.Context, ref frame.ShardRef, at layout.ShardOffset, buf []byte) error {
	err := t.Device.Read(ctx, ref, at, buf)
	sums, ok := t.Device.Store.(sumStore)
	if err != nil || !ok {
		return err
	}
	var src store.Source
	defer src.Close()
	err = sums.OpenSource(&src, ref, []frame.ReadRange{{Offset: at, Length: uint32(len(buf))}}, false)
	for row, sum := range src.Sums {
		sum.SpoilUnwritten(blockOf(buf, row))
	}
	return err
}

// hashesOf returns the hashes of a unit's blocks, except those of its holes, which could not be decoded.
func hashesOf(unit []byte, holes []int) []uint32 {
	hashes := blocksum.AppendHashes(nil, unit)
	for _, row := range holes {
		hashes[row] = blocksum.NoHash
	}
	return hashes
}

// AddHashes stores hashes for the units of a finalized shard that lack them and match their CRCs. It
// calls read for the shard's bytes, and returns the number of those units.
//
// A hash that is added later shows only that the block has not changed since it was hashed. The caller
// should therefore compare the segment's rows too, and verify the shard afterwards in case a read returned
// wrong data.
func AddHashes(st Store, ref frame.ShardRef, read func(at layout.ShardOffset, buf []byte) error) (added int, _ error) {
	var units []store.Unit
	var buf []byte
	err := eachHeader(st, ref, func(h *stripe.Header, raw []byte) error {
		lacks, err := lacksHashes(st, ref, h)
		if err != nil || !lacks {
			return err
		}
		buf = aligned(buf, int(h.Shape.Unit))
		if err := read(h.Offset, buf); err != nil {
			return err
		}
		if unitMatches(h, ref.Shard, buf) {
			units = append(units, store.Unit{Header: raw, Hashes: hashesOf(buf, nil)})
		}
		return nil
	})
	if err != nil {
		return 0, err
	}
	for part := range slices.Chunk(units, batchStripes) {
		if err := st.Record(ref, part); err != nil {
			return added, err
		}
		added += len(part)
	}
	return added, nil
}

// hashWindow is how much of a shard LacksHashes looks up at once.
const hashWindow = 4 << 20

// LacksHashes reports whether a finalized shard still needs AddHashes. It reads all of the shard's records.
func LacksHashes(st Store, shard store.Stat) (bool, error) {
	sums, ok := st.(sumStore)
	for at := layout.ShardOffset(0); ok && at < shard.Length; at += hashWindow {
		window := frame.ReadRange{Offset: at, Length: uint32(min(hashWindow, shard.Length-at))}
		if lacks, err := rangeLacksHashes(sums, shard.Ref, window); lacks || err != nil {
			return lacks, err
		}
	}
	return false, nil
}

// EndsLackHashes is a quick LacksHashes that checks only two stripes. The first stripe lacks hashes if the shard
// is from before they were permitted. The last stripe lacks them if AddHashes was interrupted.
func EndsLackHashes(st Store, shard store.Stat) (bool, error) {
	sums, ok := st.(sumStore)
	if !ok || shard.Stored == 0 {
		return false, nil
	}
	first, _, _, err := st.List(shard.Ref, 1, 1)
	if err != nil || len(first) == 0 {
		return false, err
	}
	h, _, err := stripe.Decode(first)
	if err != nil {
		return false, err
	}
	if lacks, err := lacksHashes(st, shard.Ref, h); lacks || err != nil {
		return lacks, err
	}
	return rangeLacksHashes(sums, shard.Ref, frame.ReadRange{Offset: shard.Length - layout.BlockSize, Length: layout.BlockSize})
}

// lacksHashes reports whether a block of a stripe's unit has no hash.
func lacksHashes(st Store, ref frame.ShardRef, h *stripe.Header) (bool, error) {
	sums, ok := st.(sumStore)
	if !ok || h.Shape.Unit == 0 {
		return false, nil
	}
	return rangeLacksHashes(sums, ref, frame.ReadRange{Offset: h.Offset, Length: h.Shape.Unit})
}

func rangeLacksHashes(sums sumStore, ref frame.ShardRef, r frame.ReadRange) (bool, error) {
	var src store.Source
	defer src.Close()
	err := sums.OpenSource(&src, ref, []frame.ReadRange{r}, false)
	return slices.ContainsFunc(src.Sums, func(s blocksum.Sum) bool { return s.Hash == blocksum.NoHash && !s.IsHole() }), err
}
