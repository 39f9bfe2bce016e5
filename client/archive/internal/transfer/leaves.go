package transfer

import (
	"context"
	"runtime"

	"strake/client/archive/internal/format"
	"strake/client/internal/content"
	"strake/client/internal/pipeline"
	"strake/internal/layout"
)

// leafJob is the work on one leaf of an image's digest.
type leafJob struct {
	chunks []chunkJob // in order of offsets
	// finish gets the digest of the chunks. Leaves finish in order, on the pipeline's goroutine.
	finish func(*content.DigestV2) error

	digest content.DigestV2
	hashed chan struct{} // closed once the most recently started chunk is hashed; nil until a chunk is started
}

// chunkJob is the work on one chunk.
type chunkJob struct {
	offset int64
	// load returns the data at offset, as a part of buf. It is called concurrently.
	load func(ctx context.Context, buf []byte) ([]byte, error)
	// finish gets that data. A leaf's chunks finish in order, on the pipeline's goroutine.
	finish func(data []byte) error
}

// leafGroup hashes several leaves at once. A leaf is one SHA-256, so only one core can work on it, and a
// single leaf would fill the whole window. The group therefore interleaves the chunks of its leaves.
type leafGroup struct {
	pipeline *pipeline.Pipeline
	size     int // with 1, all chunks finish in order
	progress func(bytes int64)
	leaves   []*leafJob
}

// groupSize returns how many leaves to hash at once. Hashing leaves is at most half of a transfer's CPU work,
// because each block also has a hash of its own.
func groupSize(window int) int { return min((runtime.GOMAXPROCS(0)+1)/2, window) }

// add adds the next leaf. The caller calls start after the last one.
func (g *leafGroup) add(leaf *leafJob) error {
	g.leaves = append(g.leaves, leaf)
	if len(g.leaves) < g.size {
		return nil
	}
	return g.start()
}

// start starts the leaves that were added, which empties the group.
func (g *leafGroup) start() error {
	leaves := g.leaves
	g.leaves = nil
	longest := 0
	for _, leaf := range leaves {
		longest = max(longest, len(leaf.chunks))
	}
	for i := range longest {
		for _, leaf := range leaves {
			if i >= len(leaf.chunks) {
				continue
			}
			if err := g.startChunk(leaf, leaf.chunks[i]); err != nil {
				return err
			}
		}
	}
	for _, leaf := range leaves {
		if err := g.pipeline.Then(func() error { return leaf.finish(&leaf.digest) }); err != nil {
			return err
		}
	}
	return nil
}

// startChunk starts a job that loads a chunk, and hashes it after the leaf's previous one.
func (g *leafGroup) startChunk(leaf *leafJob, chunk chunkJob) error {
	previous, hashed := leaf.hashed, make(chan struct{})
	leaf.hashed = hashed
	var data []byte
	var nonZero int64
	return g.pipeline.Go(func(ctx context.Context, buf []byte) (err error) {
		data, err = chunk.load(ctx, buf)
		if err != nil {
			return err // This cancels the context of the later chunks.
		}
		if previous != nil {
			select {
			case <-previous:
			case <-ctx.Done():
				return ctx.Err()
			}
		}
		nonZero = addBlocks(&leaf.digest, chunk.offset, data)
		close(hashed)
		return nil
	}, func([]byte) error {
		g.progress(nonZero)
		return chunk.finish(data)
	})
}

// addBlocks adds data to a digest, and returns how many of its bytes are in blocks that are not zero.
func addBlocks(digest *content.DigestV2, offset int64, p []byte) (nonZero int64) {
	for block := layout.BlockNumber(offset / format.BlockBytes); len(p) > 0; block, p = block+1, p[format.BlockBytes:] {
		if !format.IsZero(p[:format.BlockBytes]) {
			digest.Add(block, p[:format.BlockBytes])
			nonZero += format.BlockBytes
		}
	}
	return nonZero
}
