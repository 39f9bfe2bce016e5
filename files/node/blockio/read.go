package blockio

import (
	"context"

	"strake/files"
	"strake/files/node/blockmap"
	"strake/files/node/tasks"
)

// Stored says where some committed bytes of a file lie. They are never written again (invariant F1 of
// package files), so a copy of them cannot be stale.
type Stored struct {
	Volume files.VolumeNumber
	// Flushed is the position up to which a reader must have loaded the volume's log to find the bytes.
	Flushed        files.Position
	Offset, Length int64 // in the volume, in bytes
}

// Cache holds data of one file system near the node.
type Cache interface {
	// Read fills p with the bytes at a place, or reports false if the node must read them itself.
	Read(ctx context.Context, at Stored, p []byte) bool
}

// Locate returns where a committed extent lies.
func (b *IO) Locate(e blockmap.Extent) Stored {
	return Stored{e.Volume, b.cfg.Volumes.Flushed(e.Volume), e.Address.Offset(), e.Bytes()}
}

// Read fills the parts of p that lie in some extents. p covers the bytes at off in a file of the given
// size. mayCache is asked before each use of a cache.
func (b *IO) Read(ctx context.Context, parts blockmap.Map, p []byte, off, size uint64, mayCache func() bool) error {
	return tasks.ForEach(ctx, b.cfg.Tasks.RT, len(parts), func(ctx context.Context, i int) error {
		e := parts[i]
		from, to := e.Bounds(p, off)
		intoExtent := off + from - e.Block*files.BlockSize
		at := e.Address.Offset() + int64(intoExtent)
		cacheable := !b.cfg.Evicts && !e.Dirty && mayCache()
		if cacheable && b.cfg.Cache != nil {
			place := Stored{e.Volume, b.cfg.Volumes.Flushed(e.Volume), at, int64(to - from)}
			if b.cfg.Cache.Read(ctx, place, p[from:to]) {
				return nil
			}
		}
		if cacheable && size <= maxNeighborBytes && b.neighbors.Read(ctx, e.Volume, p[from:to], at) {
			return nil
		}
		return b.cfg.Volumes.With(ctx, e.Volume, func(v files.Volume) error { return v.ReadAt(ctx, p[from:to], at) })
	})
}
