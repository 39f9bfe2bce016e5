package transfer

import (
	"context"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
)

// chunkUpdate is the job of an Update for one chunk.
type chunkUpdate struct {
	*Update
	offset, size int64
	layers       []format.Layer
	// old holds the layers of the chunk's current content in the volume, if isKnown is set. They are in the
	// directory of the first image of Was.
	old     []format.Layer
	isKnown bool
}

func (c chunkUpdate) run(ctx context.Context, buf []byte) error {
	if len(c.layers) == 0 {
		return c.clear(ctx, c.offset, c.size)
	}
	written, err := hasData(ctx, c.Volume, c.offset, c.size)
	if err != nil {
		return err
	}
	if !written {
		return c.copyWhole(ctx, buf)
	}
	overlay, changed, err := c.changes(ctx, buf)
	if err != nil {
		return err
	}
	var withData, zero []int
	for _, block := range changed {
		if overlay.Blocks[block].Hash == (format.Hash{}) {
			zero = append(zero, block)
		} else {
			withData = append(withData, block)
		}
	}
	if err := c.To.Repo.ReadSome(ctx, overlay, withData, 0, buf); err != nil {
		return err
	}
	return c.store(ctx, buf, withData, zero)
}

func (c chunkUpdate) copyWhole(ctx context.Context, buf []byte) error {
	if err := c.To.Repo.ReadChunk(ctx, c.layers, buf); err != nil {
		return err
	}
	for _, run := range NonZero(buf[:c.size]) {
		c.written.Add(int64(len(run)))
	}
	return writeThin(ctx, c.Volume, buf[:c.size], c.offset)
}

// changes returns the blocks that the volume needs, in order, and an overlay that has them. It may overwrite buf.
func (c chunkUpdate) changes(ctx context.Context, buf []byte) (overlay *format.Overlay, changed []int, err error) {
	blocks := int(c.size / format.BlockBytes)
	onlyAdds := c.isKnown && len(c.old) < len(c.layers) && sameLayers(c.old, c.layers[:len(c.old)])
	if onlyAdds { // This is the usual case, and it needs only the headers of the new layers.
		overlay, err = c.To.Repo.Overlay(ctx, c.layers[len(c.old):])
		for block := 0; err == nil && block < blocks; block++ {
			if overlay.Blocks[block].Layer != 0 {
				changed = append(changed, block)
			}
		}
		return overlay, changed, err
	}
	overlay, err = c.To.Repo.Overlay(ctx, c.layers)
	if err != nil {
		return nil, nil, err
	}
	hashOf, err := c.currentHashes(ctx, buf)
	for block := 0; err == nil && block < blocks; block++ {
		if overlay.Blocks[block].Hash != hashOf(block) {
			changed = append(changed, block)
		}
	}
	return overlay, changed, err
}

// currentHashes returns the hashes of the volume's blocks: from the store if that is possible, and otherwise from the data.
func (c chunkUpdate) currentHashes(ctx context.Context, buf []byte) (func(block int) format.Hash, error) {
	if c.isKnown {
		old, err := c.Was[0].Repo.Overlay(ctx, c.old)
		if !repo.IsUnreadable(err) {
			return func(block int) format.Hash { return old.Blocks[block].Hash }, err
		}
	}
	_, err := c.Volume.ReadAtContext(ctx, buf[:c.size], c.offset)
	return func(block int) format.Hash {
		return format.HashBlock(buf[block*format.BlockBytes:][:format.BlockBytes])
	}, err
}

// store writes some blocks of buf, and discards others.
func (c chunkUpdate) store(ctx context.Context, buf []byte, withData, zero []int) error {
	for _, run := range runsOf(zero) {
		if err := c.Volume.Discard(ctx, c.offset+run.Offset, run.Length); err != nil {
			return err
		}
	}
	var writes []*client.Completion
	for _, run := range runsOf(withData) {
		writes = append(writes, c.Volume.WriteAsync(buf[run.Offset:run.End()], c.offset+run.Offset))
		c.written.Add(run.Length)
	}
	for _, write := range writes {
		if err := write.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// runsOf joins ascending block numbers into ranges of bytes.
func runsOf(blocks []int) (runs []client.Extent) {
	for _, block := range blocks {
		at := int64(block) * format.BlockBytes
		if len(runs) == 0 || runs[len(runs)-1].End() != at {
			runs = append(runs, client.Extent{Offset: at})
		}
		runs[len(runs)-1].Length += format.BlockBytes
	}
	return runs
}
