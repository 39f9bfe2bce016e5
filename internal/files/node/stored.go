package node

import (
	"context"

	"strake/internal/files"
	"strake/internal/files/node/blockmap"
)

// Stored says where some committed bytes of a file lie. They are never written again (F1), so a copy of them cannot be stale.
type Stored struct {
	Volume files.VolumeNumber
	// Flushed is how far a reader must know the volume's log to find them.
	Flushed        files.Position
	Offset, Length int64 // in the volume, in bytes
}

// Cache holds data of one file system near the node.
type Cache interface {
	// Read fills p with the bytes at a place, or reports false if the node must read them itself.
	Read(ctx context.Context, at Stored, p []byte) bool
}

// Stored returns where the file's committed blocks lie.
func (h *Handle) Stored() (list []Stored) {
	fs := h.f.fs
	fs.mu.Lock()
	defer fs.mu.Unlock()
	for _, e := range h.f.committed.extents {
		list = append(list, Stored{e.Volume, fs.volumes.Flushed(e.Volume), e.Address.Offset(), e.Bytes()})
	}
	return list
}

// readCached reads a part of an extent through the node's cache, if it has one. That leaves out the files that are open for
// writing, whose blocks may soon be replaced, and the file systems that are caches themselves.
func (f *file) readCached(ctx context.Context, e blockmap.Extent, p []byte, off int64) bool {
	fs := f.fs
	if fs.cfg.Cache == nil || fs.cache || e.Dirty {
		return false
	}
	fs.mu.Lock()
	written, flushed := f.writers > 0, fs.volumes.Flushed(e.Volume)
	fs.mu.Unlock()
	return !written && fs.cfg.Cache.Read(ctx, Stored{e.Volume, flushed, off, int64(len(p))}, p)
}
