package transfer

import (
	"context"
	"slices"
	"sync"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
)

// windowBytes is how much a small read downloads. Files that were written together are adjacent, so they share a
// window.
const windowBytes = 1 << 20

// These are the sizes of a Blocks' caches, in entries.
const (
	cachedPages    = 16
	cachedOverlays = 128
	cachedWindows  = 64
)

// Blocks reads from the images of a file system's data volumes, and keeps what the next reads are likely to need. It is safe for
// concurrent use.
type Blocks struct {
	Repo   repo.Repo
	Images []format.Image

	pages    cache[*format.Page]
	overlays cache[*format.Overlay]
	windows  cache[[]byte]
}

// place is an offset in a data volume.
type place struct {
	volume uint64
	offset int64
}

func (p place) roundedTo(unit int64) place { return place{p.volume, p.offset - p.offset%unit} }

// block returns the index of the place's block within its chunk.
func (p place) block() int { return int(p.offset % format.ChunkBytes / format.BlockBytes) }

func (b *Blocks) overlay(ctx context.Context, at place) (*format.Overlay, error) {
	return b.overlays.get(ctx, at.roundedTo(format.ChunkBytes), cachedOverlays, func() (*format.Overlay, error) {
		page, err := b.pages.get(ctx, at.roundedTo(format.PageBytes), cachedPages, func() (*format.Page, error) {
			i := slices.IndexFunc(b.Images, func(image format.Image) bool { return image.DataVolume == at.volume })
			if i < 1 {
				return nil, format.Corrupt("it has no image of data volume %d", at.volume)
			}
			return b.Repo.Page(ctx, b.Images[i], at.offset)
		})
		if err != nil {
			return nil, err
		}
		return b.Repo.Overlay(ctx, page.Leaf(at.offset).Layers(at.offset))
	})
}

// Matches reports whether block equals the archived block at an offset.
func (b *Blocks) Matches(ctx context.Context, volume uint64, block []byte, off int64) (bool, error) {
	at := place{volume, off}
	overlay, err := b.overlay(ctx, at)
	return err == nil && overlay.Blocks[at.block()].Hash == format.HashBlock(block), err
}

// Read fills p from an offset, and checks each block against its SHA-256.
func (b *Blocks) Read(ctx context.Context, volume uint64, p []byte, off int64) error {
	for len(p) > 0 {
		at := place{volume, off}
		n := min(int64(len(p))/windowBytes*windowBytes, format.ChunkBytes-off%format.ChunkBytes)
		if off%windowBytes == 0 && n > 0 {
			if err := b.download(ctx, at, p[:n]); err != nil {
				return err
			}
		} else {
			window, err := b.window(ctx, at.roundedTo(windowBytes))
			if err != nil {
				return err
			}
			n = int64(copy(p, window[off%windowBytes:]))
		}
		p, off = p[n:], off+n
	}
	return nil
}

func (b *Blocks) window(ctx context.Context, at place) ([]byte, error) {
	return b.windows.get(ctx, at, cachedWindows, func() ([]byte, error) {
		window := make([]byte, windowBytes)
		return window, b.download(ctx, at, window)
	})
}

// download fills p with whole blocks of one chunk.
func (b *Blocks) download(ctx context.Context, at place, p []byte) error {
	overlay, err := b.overlay(ctx, at)
	if err != nil {
		return err
	}
	var withData []int
	for i := range len(p) / format.BlockBytes {
		if overlay.Blocks[at.block()+i].Hash == (format.Hash{}) {
			clear(p[i*format.BlockBytes:][:format.BlockBytes])
		} else {
			withData = append(withData, at.block()+i)
		}
	}
	return b.Repo.ReadSome(ctx, overlay, withData, at.block(), p)
}

// cache loads each value once, and evicts the oldest. It keeps errors too, because the first one ends the
// transfer.
type cache[V any] struct {
	mu      sync.Mutex // guards the fields below
	entries map[place]*cached[V]
	order   []place
}

type cached[V any] struct {
	loaded chan struct{} // closed once value and err are set
	value  V
	err    error
}

func (c *cache[V]) get(ctx context.Context, key place, limit int, load func() (V, error)) (none V, _ error) {
	entry, isNew := c.entry(key, limit)
	if isNew {
		entry.value, entry.err = load()
		close(entry.loaded)
	}
	select {
	case <-entry.loaded:
		return entry.value, entry.err
	case <-ctx.Done():
		return none, ctx.Err()
	}
}

func (c *cache[V]) entry(key place, limit int) (_ *cached[V], isNew bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if entry := c.entries[key]; entry != nil {
		return entry, false
	}
	if c.entries == nil {
		c.entries = map[place]*cached[V]{}
	}
	if len(c.order) == limit {
		delete(c.entries, c.order[0])
		c.order = c.order[1:]
	}
	c.entries[key], c.order = &cached[V]{loaded: make(chan struct{})}, append(c.order, key)
	return c.entries[key], true
}
