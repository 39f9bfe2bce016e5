package transfer

import (
	"context"
	"crypto/sha256"
	"encoding/binary"
	"iter"
	"slices"

	"strake/client"
	"strake/client/archive/internal/filetree"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/internal/content"
	"strake/client/internal/pipeline"
	"strake/internal/layout"
	"strake/internal/membudget"
)

// Builder turns one snapshot into an image. Workers read, hash and upload chunks. Everything
// else happens on the caller's goroutine, in order of offsets.
type Builder struct {
	Repo     repo.Repo
	Draft    *repo.Draft // nil means nothing is uploaded
	Volume   filetree.Volume
	Cell     string
	Base     format.Image
	Progress func(bytes int64)

	basePage   *format.Page // the base's page at basePageAt; nil until one is read
	basePageAt int64

	digest content.DigestV2
	page   format.Page // the finished leaves that are in no stored page yet
	image  format.Image
}

// Extents yields the ranges that may have data, in order.
type Extents = iter.Seq2[client.Extent, error]

// Build reads the extents, and returns the image. A Builder can build only one image.
func (b *Builder) Build(ctx context.Context, extents Extents) (format.Image, error) {
	b.image.Size = b.Volume.Size()
	window, release := membudget.ReserveCopyWindow(Workers, 2*format.ChunkBytes) // A chunk may also be held in its encoded form.
	defer release()
	err := pipeline.Run(ctx, window, int(min(format.ChunkBytes, b.image.Size)), func(p *pipeline.Pipeline) error {
		group := &leafGroup{pipeline: p, size: groupSize(window), progress: b.Progress}
		var next int64 // the first leaf that has not been started
		for e, err := range extents {
			for next = max(next, e.Offset-e.Offset%format.LeafBytes); err == nil && next < e.End(); next += format.LeafBytes {
				err = b.startLeaf(ctx, group, next)
			}
			if err != nil {
				return err
			}
		}
		return group.start()
	})
	if err == nil {
		err = b.storePage(ctx)
	}
	digest, blocks := b.digest.Sum()
	b.image.Digest, b.image.Content = digest, layout.BlockCount(blocks).Bytes()
	return b.image, err
}

// startLeaf adds a leaf to the group. It reads no chunk if the leaf's blocks are at the same locations in
// the cell as the base's were.
func (b *Builder) startLeaf(ctx context.Context, group *leafGroup, offset int64) error {
	locations, err := b.Volume.Locate(ctx, offset, min(format.LeafBytes, b.image.Size-offset), nil)
	if err != nil {
		return err
	}
	old, err := b.baseLeaf(ctx, offset)
	if err != nil {
		return err
	}
	leaf := format.Leaf{Offset: offset, Location: hashLocations(b.Cell, locations)}
	if leaf.Location == old.Location {
		return group.add(&leafJob{finish: func(*content.DigestV2) error {
			b.digest.AddLeaf(old.Digest, uint64(old.Blocks))
			b.Progress(old.Blocks * format.BlockBytes)
			return b.addLeaf(ctx, old)
		}})
	}
	job := &leafJob{finish: func(d *content.DigestV2) error {
		digest, blocks := d.EndLeaf()
		b.digest.AddLeaf(digest, blocks)
		leaf.Digest, leaf.Blocks = digest, int64(blocks)
		return b.addLeaf(ctx, leaf)
	}}
	for _, span := range chunkSpans(locations) {
		job.chunks = append(job.chunks, b.upload(span, old, &leaf))
	}
	return group.add(job)
}

// upload returns the job that stores the chunk that contains span, and lists that chunk in its leaf.
func (b *Builder) upload(span client.Extent, old format.Leaf, leaf *format.Leaf) chunkJob {
	chunk := format.Chunk{Offset: span.Offset - span.Offset%format.ChunkBytes}
	from, to := span.Offset-chunk.Offset, span.End()-chunk.Offset
	return chunkJob{
		offset: span.Offset,
		load: func(ctx context.Context, buf []byte) ([]byte, error) {
			_, err := b.Volume.ReadAtContext(ctx, buf[from:to], span.Offset)
			if err == nil && b.Draft != nil {
				chunk.Layers, err = b.storeChunk(ctx, old.Layers(chunk.Offset), buf, from, to)
			}
			return buf[from:to], err
		},
		finish: func([]byte) error {
			if len(chunk.Layers) > 0 {
				leaf.Chunks = append(leaf.Chunks, chunk)
			}
			return nil
		},
	}
}

// baseLeaf returns the base's leaf at an offset. It leaves out the chunks with missing,
// damaged or cold objects, so that their data is uploaded again.
func (b *Builder) baseLeaf(ctx context.Context, offset int64) (_ format.Leaf, err error) {
	if at := offset - offset%format.PageBytes; b.basePage == nil || b.basePageAt != at {
		b.basePageAt = at
		b.basePage, err = b.Repo.Page(ctx, b.Base, at)
		if repo.IsUnreadable(err) {
			b.basePage = &format.Page{}
			b.Base.Pages = slices.DeleteFunc(slices.Clone(b.Base.Pages), func(p format.PageRef) bool { return p.Offset == at })
		} else if err != nil {
			return format.Leaf{}, err
		}
	}
	leaf := b.basePage.Leaf(offset)
	if b.Draft != nil && slices.ContainsFunc(leaf.Chunks, b.Draft.Stored.Lacks) {
		leaf = format.Leaf{Chunks: slices.DeleteFunc(slices.Clone(leaf.Chunks), b.Draft.Stored.Lacks)}
	}
	return leaf, nil
}

// hashLocations identifies the content of a leaf, because a cell never reuses a location for different data.
func hashLocations(cell string, locations []client.Location) format.Hash {
	p := []byte(cell)
	for _, l := range locations {
		for _, n := range [...]uint64{uint64(l.Offset), uint64(l.Length), l.Segment, uint64(l.Address)} {
			p = binary.LittleEndian.AppendUint64(p, n)
		}
	}
	return sha256.Sum256(p)
}

// chunkSpans returns, for each chunk with data, the range from its first to its last allocated byte.
func chunkSpans(locations []client.Location) (spans []client.Extent) {
	for _, l := range locations {
		for at, end := l.Offset, l.Offset+l.Length; at < end; {
			chunk := at - at%format.ChunkBytes
			if len(spans) == 0 || spans[len(spans)-1].Offset < chunk {
				spans = append(spans, client.Extent{Offset: at})
			}
			at = min(end, chunk+format.ChunkBytes)
			spans[len(spans)-1].Length = at - spans[len(spans)-1].Offset
		}
	}
	return spans
}

// storeChunk uploads the blocks that differ from the old layers. The chunk is buf[from:to], and
// zeros elsewhere.
func (b *Builder) storeChunk(ctx context.Context, old []format.Layer, buf []byte, from, to int64) ([]format.Layer, error) {
	var hashes [format.ChunkBlocks]format.Hash
	for at := from; at < to; at += format.BlockBytes {
		hashes[at/format.BlockBytes] = format.HashBlock(buf[at:][:format.BlockBytes])
	}
	overlay, err := b.Repo.Overlay(ctx, old)
	if repo.IsUnreadable(err) {
		overlay = &format.Overlay{}
	} else if err != nil {
		return nil, err
	}
	layers, entries := overlay.Delta(&hashes)
	if len(entries) == 0 {
		return layers, nil
	}
	top, err := b.Draft.PutLayer(ctx, entries, buf)
	return append(layers, top), err
}

func (b *Builder) addLeaf(ctx context.Context, leaf format.Leaf) error {
	if len(leaf.Chunks) == 0 {
		return nil
	}
	for _, chunk := range leaf.Chunks {
		b.image.Framed = b.image.Framed || slices.ContainsFunc(chunk.Layers, func(l format.Layer) bool { return l.Frames != nil })
	}
	if len(b.page.Leaves) > 0 && b.page.Leaves[0].Offset/format.PageBytes != leaf.Offset/format.PageBytes {
		if err := b.storePage(ctx); err != nil {
			return err
		}
	}
	b.page.Leaves = append(b.page.Leaves, leaf)
	return nil
}

func (b *Builder) storePage(ctx context.Context) error {
	page := b.page
	b.page = (format.Page{})
	if len(page.Leaves) == 0 || b.Draft == nil {
		return nil
	}
	ref, err := b.Draft.PutPage(ctx, &page, b.Base.Pages)
	first := page.Leaves[0].Offset
	b.image.Pages = append(b.image.Pages, format.PageRef{Offset: first - first%format.PageBytes, Ref: ref})
	return err
}
