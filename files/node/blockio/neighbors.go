package blockio

import (
	"context"
	"slices"
	"sync"
	"time"

	"strake/files"
	"strake/internal/task"
)

// This file batches the reads of small files that were written together.
//
// Such files lie next to each other in a data volume, and a program that reads a tree mostly takes them
// in about that order. So a node fetches the whole aligned window around a small file, and keeps a
// bounded number of windows. A block is written only once (F1), so they cannot be stale.
//
// This pays off only if much of each window is used. The cache therefore records which blocks of the last
// few windows were read, whether or not it fetched those windows. It fetches only while a large share of
// the blocks is read. Shuffled and strided reads use little of each window, so they read just their own
// bytes.

const (
	// maxNeighborBytes is the size up to which a file counts as small.
	maxNeighborBytes = 64 << 10

	windowBlocks = 64
	windowBytes  = windowBlocks * files.BlockSize
	// maxWindows bounds the memory, to 8 MiB.
	maxWindows = 32
	// maxIdle is how long a window stays after its last use.
	maxIdle = 30 * time.Second
	// fetchTimeout keeps a read from waiting long for servers that only its neighbors need.
	fetchTimeout = time.Second
)

// neighborVolumes is volumes.Pool.With.
type neighborVolumes func(ctx context.Context, number files.VolumeNumber, read func(files.Volume) error) error

// neighborCache holds the windows of one node. It is safe for concurrent use.
type neighborCache struct {
	rt   task.Runtime
	with neighborVolumes

	mu      sync.Mutex // guards the fields below, and window.usedAt
	usage   neighborUsage
	windows []*window // the most recently used is last
}

type windowID struct {
	volume files.VolumeNumber
	offset int64
}

// window holds the stored blocks of one aligned window of a volume. It may be empty if its fetch has failed.
type window struct {
	id     windowID
	usedAt time.Time
	// fetched is closed when the fields below are set.
	fetched chan struct{}
	from    int64 // the offset of data in the window
	data    []byte
}

// newNeighborCache returns an empty neighborCache.
func newNeighborCache(rt task.Runtime, with neighborVolumes) *neighborCache {
	return &neighborCache{rt: rt, with: with}
}

// Read fills p with committed bytes of a small file, which lie at an offset of a volume. It reports
// false if the caller must read them itself.
func (c *neighborCache) Read(ctx context.Context, volume files.VolumeNumber, p []byte, at int64) (served bool) {
	served = true
	for len(p) > 0 {
		from := at % windowBytes
		n := min(int64(len(p)), windowBytes-from)
		served = c.readPiece(ctx, windowID{volume, at - from}, p[:n], from) && served
		p, at = p[n:], at+n
	}
	return served
}

func (c *neighborCache) readPiece(ctx context.Context, id windowID, p []byte, from int64) bool {
	to := from + int64(len(p))
	w, isNew := c.use(id, from, to)
	if w == nil {
		return false
	}
	if isNew {
		c.fetch(ctx, w, from, to)
	}
	if c.rt.Wait(ctx, w.fetched) != nil || from < w.from || to > w.from+int64(len(w.data)) {
		return false
	}
	copy(p, w.data[from-w.from:])
	return true
}

// use returns the window for a read, or nil if there should be none. If the window is new, the caller must
// fetch it.
func (c *neighborCache) use(id windowID, from, to int64) (w *window, isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	dense := c.usage.note(id, from, to)
	switch i := slices.IndexFunc(c.windows, func(w *window) bool { return w.id == id }); {
	case i >= 0:
		w = c.windows[i]
		c.windows = slices.Delete(c.windows, i, i+1)
	case !dense:
		return nil, false
	default:
		w, isNew = &window{id: id, fetched: make(chan struct{})}, true
		if len(c.windows) == maxWindows {
			c.windows = slices.Delete(c.windows, 0, 1)
		}
	}
	w.usedAt = c.rt.Now()
	c.windows = append(c.windows, w)
	return w, isNew
}

// fetch reads the run of stored blocks around some bytes of a window. The window's other blocks are
// garbage, or are not written yet.
func (c *neighborCache) fetch(ctx context.Context, w *window, from, to int64) {
	defer close(w.fetched)
	_ = c.with(ctx, w.id.volume, func(v files.Volume) error { // If it fails, each file is read by itself.
		ctx, cancel := c.rt.WithTimeout(ctx, fetchTimeout)
		defer cancel()
		first, end, err := storedRun(ctx, v, w.id.offset, from/files.BlockSize, int64(files.Blocks(uint64(to))))
		if err != nil {
			return err
		}
		data := make([]byte, (end-first)*files.BlockSize)
		if err := v.ReadAt(ctx, data, w.id.offset+first*files.BlockSize); err != nil {
			return err
		}
		w.from, w.data = first*files.BlockSize, data
		return nil
	})
}

// storedRun extends a range of blocks in both directions, for as long as the blocks are stored. It stays
// within the window that begins at offset. It reads only the volume's map, and fails with files.ErrHole if
// the map lacks the range itself.
func storedRun(ctx context.Context, v files.Volume, offset, first, end int64) (_, _ int64, err error) {
	holds := func(first, end int64) (stored bool) {
		if err == nil {
			stored, err = v.Holds(ctx, offset+first*files.BlockSize, (end-first)*files.BlockSize)
		}
		return stored
	}
	if holds(0, windowBlocks) {
		return 0, windowBlocks, nil
	}
	if !holds(first, end) && err == nil {
		return 0, 0, files.ErrHole
	}
	for step := int64(windowBlocks / 2); step > 0; step /= 2 {
		if first >= step && holds(first-step, first) {
			first -= step
		}
		if end+step <= windowBlocks && holds(end, end+step) {
			end += step
		}
	}
	return first, end, err
}

// Trim frees the windows that are no longer used.
func (c *neighborCache) Trim(now time.Time) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.windows = slices.DeleteFunc(c.windows, func(w *window) bool { return now.Sub(w.usedAt) > maxIdle })
	if len(c.windows) == 0 {
		c.windows = nil
	}
}
