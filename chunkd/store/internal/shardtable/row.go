package shardtable

import (
	"strake/chunkd/format"
	"strake/chunkd/readcache"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/frame"
)

func (r *Row) LengthBytes() layout.ShardOffset {
	return layout.ShardOffset(r.Length) * layout.BlockSize
}

// RowOf returns the row for a record. Unless the shard is finalized, the caller counts Stored and Stripes.
func RowOf(rec *format.Shard) Row {
	return Row{
		Volume: rec.Volume, Epoch: rec.Epoch, Fence: rec.Fence, Segment: rec.Key.Segment, Shard: rec.Key.Shard,
		Length: uint32(rec.Length / layout.BlockSize), End: uint32(rec.Seal.Length / layout.BlockSize),
		Stored: uint32(rec.Stored / layout.BlockSize), Stripes: rec.Seal.Count, Generation: rec.Generation,
		Geometry: rec.Geometry, State: rec.State, Flags: rec.Flags, Fenced: rec.Fence != 0,
	}
}

func (r *Row) CheckRange(g frame.ReadRange) error {
	if g.Offset < 0 || g.Offset%layout.BlockSize != 0 || g.Length%layout.BlockSize != 0 ||
		g.Offset+layout.ShardOffset(g.Length) > r.LengthBytes() {
		return errs.New(errs.OutOfRange, "", "range at %d of %d bytes in a shard of %d", g.Offset, g.Length, r.LengthBytes())
	}
	return nil
}

func (r *Row) Ref() frame.ShardRef {
	return frame.ShardRef{ShardKey: r.Key(), Generation: r.Generation}
}

// Row is the state kept for every shard. It has 80 bytes and no pointers, so 100,000 shards take a few MiB
// that the garbage collector need not scan. With its 20-byte map entry, a shard takes under 128 bytes.
type Row struct {
	Version    readcache.Version // cache key for its blocks and checksums; set by the Table
	Volume     layout.VolumeID
	Epoch      layout.Epoch // the epoch that allocated the shard
	Fence      layout.Epoch // refuse lower epochs; may be ahead of the disk
	Segment    layout.SegmentID
	Length     uint32 // reserved length, in blocks
	End        uint32 // once finalized, the end of the last unit, in blocks
	Stored     uint32 // size of the indexed units, in blocks
	Stripes    uint32 // number of indexed stripes
	Generation layout.Generation
	Revision   blocksum.Revision // set by the Table
	Shard      layout.ShardIndex
	Geometry   layout.Geometry
	State      format.ShardState // 0 means that the slot is free
	Flags      format.ShardFlags
	Fenced     bool // the fence is durable
	Doubts     bool // the index marks some stripes as damaged
}

func (r *Row) Key() layout.ShardKey { return layout.ShardKey{Segment: r.Segment, Shard: r.Shard} }

// MinEpoch returns the lowest epoch that the shard accepts.
func (r *Row) MinEpoch() layout.Epoch { return max(r.Epoch, r.Fence) }

// Charge returns the bytes that the shard counts for in the device's space accounting. That is its full length
// while it can grow, and its stored bytes once it is immutable.
func (r *Row) Charge() int64 {
	if r.State == format.ShardFinalized {
		return int64(r.Stored) * layout.BlockSize
	}
	return int64(r.Length) * layout.BlockSize
}
