package transfer

import (
	"context"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/internal/content"
	"strake/client/internal/pipeline"
)

// Fetch fills buf with a whole chunk. It is called concurrently.
type Fetch func(ctx context.Context, chunk format.Chunk, buf []byte) error

// scan fetches every chunk of an image, and compares the data with the image's digest.
func scan(ctx context.Context, r repo.Repo, image format.Image, progress func(bytes int64), fetch Fetch) error {
	got, err := Read(ctx, r, image, progress, fetch, nil)
	if err != nil {
		return err
	}
	return CheckDigest(image, got)
}

// CheckDigest fails unless got equals the image's digest.
func CheckDigest(image format.Image, got format.Hash) error {
	if got != image.Digest {
		return format.Corrupt("the data has the digest %s, but the archive records %s", got, image.Digest)
	}
	return nil
}

// Read fetches every chunk of an image, and returns the digest of the data. It passes the chunks to deliver,
// in order, unless deliver is nil. In-order delivery limits the digest computation to one core.
func Read(ctx context.Context, r repo.Repo, image format.Image, progress func(bytes int64), fetch Fetch, deliver func(offset int64, data []byte) error) (format.Hash, error) {
	if image.Size == 0 {
		return image.Digest, nil // a rank without data
	}
	var digest content.DigestV2
	err := pipeline.RunWide(ctx, Workers, format.ChunkBytes, func(p *pipeline.Pipeline) error {
		group := &leafGroup{pipeline: p, size: 1, progress: progress}
		if deliver == nil {
			group.size = groupSize(p.Depth())
			deliver = func(int64, []byte) error { return nil }
		}
		for _, ref := range image.Pages {
			page, err := r.Page(ctx, image, ref.Offset)
			if err != nil {
				return r.RecordDamage(ctx, ref.Ref, err)
			}
			for _, leaf := range page.Leaves {
				job := &leafJob{finish: func(d *content.DigestV2) error {
					digest.Append(d)
					return nil
				}}
				for _, chunk := range leaf.Chunks {
					job.chunks = append(job.chunks, chunkJob{
						offset: chunk.Offset,
						load: func(ctx context.Context, buf []byte) ([]byte, error) {
							return buf[:min(format.ChunkBytes, image.Size-chunk.Offset)], fetch(ctx, chunk, buf)
						},
						finish: func(data []byte) error { return deliver(chunk.Offset, data) },
					})
				}
				if err := group.add(job); err != nil {
					return err
				}
			}
		}
		return group.start()
	})
	got, _ := digest.Sum()
	return got, err
}

// Strictly returns a Fetch that fails on any damage in a chunk.
func Strictly(r repo.Repo) Fetch {
	return func(ctx context.Context, chunk format.Chunk, buf []byte) error {
		return r.ReadChunk(ctx, chunk.Layers, buf)
	}
}
