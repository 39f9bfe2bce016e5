package transfer

import (
	"context"
	"iter"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
)

// Download writes an image to a volume of its size, checks its digest, and flushes it. The
// volume is empty, or holds part of the same image.
func Download(ctx context.Context, r repo.Repo, image format.Image, read Fetch, vol *client.Volume, progress func(bytes int64)) error {
	err := scan(ctx, r, image, progress, func(ctx context.Context, chunk format.Chunk, buf []byte) error {
		data := buf[:min(format.ChunkBytes, image.Size-chunk.Offset)]
		if done, err := resumeChunk(ctx, r, chunk, vol, data); done || err != nil {
			return err
		}
		if err := read(ctx, chunk, buf); err != nil {
			return err
		}
		return writeThin(ctx, vol, data, chunk.Offset)
	})
	if err != nil {
		return err
	}
	return vol.Flush(ctx)
}

// resumeChunk reports whether the volume already has a chunk, and then leaves it in data.
// Otherwise it leaves the chunk's range empty.
func resumeChunk(ctx context.Context, r repo.Repo, chunk format.Chunk, vol *client.Volume, data []byte) (done bool, _ error) {
	if written, err := hasData(ctx, vol, chunk.Offset, int64(len(data))); !written {
		return false, err
	}
	overlay, err := r.Overlay(ctx, chunk.Layers)
	if repo.IsUnreadable(err) { // not an error, so that a salvage can continue
		return false, vol.Discard(ctx, chunk.Offset, int64(len(data)))
	} else if err == nil {
		_, err = vol.ReadAtContext(ctx, data, chunk.Offset)
	}
	for i := 0; err == nil && i < len(data)/format.BlockBytes; i++ {
		if format.HashBlock(data[i*format.BlockBytes:][:format.BlockBytes]) != overlay.Blocks[i].Hash {
			return false, vol.Discard(ctx, chunk.Offset, int64(len(data)))
		}
	}
	return err == nil, err
}

func hasData(ctx context.Context, vol *client.Volume, offset, n int64) (bool, error) {
	for _, err := range vol.Extents(ctx, offset, n) {
		return err == nil, err
	}
	return false, nil
}

// writeThin writes the blocks of data that are not zero.
func writeThin(ctx context.Context, vol *client.Volume, data []byte, offset int64) error {
	var writes []*client.Completion
	for from, run := range NonZero(data) {
		writes = append(writes, vol.WriteAsync(run, offset+from))
	}
	for _, write := range writes {
		if err := write.Wait(ctx); err != nil {
			return err
		}
	}
	return nil
}

// NonZero yields the runs of blocks that are not zero, with their offsets.
func NonZero(data []byte) iter.Seq2[int64, []byte] {
	return func(yield func(int64, []byte) bool) {
		for from, to := 0, 0; from < len(data); from = to + format.BlockBytes {
			for to = from; to < len(data) && !format.IsZero(data[to:][:format.BlockBytes]); {
				to += format.BlockBytes
			}
			if to > from && !yield(int64(from), data[from:to]) {
				return
			}
		}
	}
}
