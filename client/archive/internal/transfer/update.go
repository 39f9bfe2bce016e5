package transfer

import (
	"context"
	"slices"
	"sync/atomic"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/internal/content"
	"strake/client/internal/pipeline"
)

// Stored is an image with the directory that has its objects.
type Stored struct {
	Repo repo.Repo
	format.Image
}

// Update gives a volume the content of an image, and downloads and writes only the blocks that differ.
//
// Was describes the volume's current content: each block of the volume matches one of the images in Was.
// Where all those images agree, the update finds the differences from the hash trees, without reading the
// volume. Where they disagree, or their objects are gone, it hashes the volume's own blocks. An interrupted
// update can therefore be resumed by adding its image to Was. If Was is empty, the update works on any
// content.
type Update struct {
	To     Stored
	Was    []Stored
	Volume *client.Volume // must have the image's size
	// Progress gets the bytes of the image that are done, on the caller's goroutine.
	Progress func(bytes int64)

	written atomic.Int64
}

// Run performs the update, flushes the volume, and returns how many bytes it has written. Every block that
// it writes is checked against its SHA-256.
func (u *Update) Run(ctx context.Context) (written int64, _ error) {
	err := pipeline.RunWide(ctx, Workers, format.ChunkBytes, func(p *pipeline.Pipeline) error {
		var digest content.DigestV2
		sawAll := true
		for at := int64(0); at < u.To.Size; at += format.PageBytes {
			if u.hasPage(at) {
				sawAll = sawAll && pageAt(u.To.Image, at) == format.Ref{}
				continue
			}
			page, err := u.updatePage(ctx, p, at)
			if err != nil {
				return err
			}
			for _, leaf := range page.Leaves {
				digest.AddLeaf(leaf.Digest, uint64(leaf.Blocks))
			}
		}
		if !sawAll { // The manifest's checksum covers the names of the pages that were skipped.
			return nil
		}
		got, _ := digest.Sum()
		return CheckDigest(u.To.Image, got)
	})
	if err == nil {
		err = u.Volume.Flush(ctx)
	}
	return u.written.Load(), err
}

// pageAt returns the name of an image's page, or the zero value if the image has no data there.
func pageAt(image format.Image, offset int64) format.Ref {
	i := slices.IndexFunc(image.Pages, func(p format.PageRef) bool { return p.Offset == offset })
	if i < 0 {
		return format.Ref{}
	}
	return image.Pages[i].Ref
}

// hasPage reports whether the volume is known to have the content of a page.
func (u *Update) hasPage(offset int64) bool {
	wanted := pageAt(u.To.Image, offset).SHA256
	return len(u.Was) > 0 && !slices.ContainsFunc(u.Was, func(was Stored) bool { return pageAt(was.Image, offset).SHA256 != wanted })
}

// updatePage starts the jobs of a page, and returns it.
func (u *Update) updatePage(ctx context.Context, p *pipeline.Pipeline, offset int64) (*format.Page, error) {
	page, err := u.To.Repo.Page(ctx, u.To.Image, offset)
	if err != nil {
		return nil, u.To.Repo.RecordDamage(ctx, pageAt(u.To.Image, offset), err)
	}
	earlier, err := u.earlierPages(ctx, offset)
	if err != nil {
		return nil, err
	}
	for at := offset; at < min(offset+format.PageBytes, u.To.Size); at += format.LeafBytes {
		var was []format.Leaf
		for _, old := range earlier {
			was = append(was, old.Leaf(at))
		}
		leaf := page.Leaf(at)
		leaf.Offset = at // It is 0 if the leaf has no data.
		if err := u.updateLeaf(ctx, p, leaf, was); err != nil {
			return nil, err
		}
	}
	return page, nil
}

// earlierPages returns a page of each image of Was, or none if one of them can no longer be read.
func (u *Update) earlierPages(ctx context.Context, offset int64) (pages []*format.Page, _ error) {
	for _, was := range u.Was {
		page, err := was.Repo.Page(ctx, was.Image, offset)
		if repo.IsUnreadable(err) {
			return nil, nil
		}
		if err != nil {
			return nil, err
		}
		pages = append(pages, page)
	}
	return pages, nil
}

func (u *Update) updateLeaf(ctx context.Context, p *pipeline.Pipeline, leaf format.Leaf, was []format.Leaf) error {
	end := min(leaf.Offset+format.LeafBytes, u.To.Size)
	isDone := len(was) > 0 && !slices.ContainsFunc(was, func(old format.Leaf) bool { return old.Digest != leaf.Digest })
	if !isDone && len(leaf.Chunks) == 0 {
		if err := u.clear(ctx, leaf.Offset, end-leaf.Offset); err != nil {
			return err
		}
		isDone = true
	}
	for at := leaf.Offset; at < end && !isDone; at += format.ChunkBytes {
		c := chunkUpdate{Update: u, offset: at, size: min(format.ChunkBytes, end-at), layers: leaf.Layers(at)}
		c.old, c.isKnown = agreedLayers(was, at)
		if c.isKnown && sameLayers(c.old, c.layers) {
			continue
		}
		if err := p.Go(c.run, nil); err != nil {
			return err
		}
	}
	return p.Then(func() error {
		u.Progress(leaf.Blocks * format.BlockBytes)
		return nil
	})
}

// clear discards a range, unless it is empty already.
func (u *Update) clear(ctx context.Context, offset, n int64) error {
	written, err := hasData(ctx, u.Volume, offset, n)
	if !written {
		return err
	}
	return u.Volume.Discard(ctx, offset, n)
}

// agreedLayers returns the layers of a chunk, if leaves is not empty and all of them list the same layers
// for it.
func agreedLayers(leaves []format.Leaf, offset int64) (layers []format.Layer, agreed bool) {
	if len(leaves) == 0 {
		return nil, false
	}
	layers = leaves[0].Layers(offset)
	return layers, !slices.ContainsFunc(leaves[1:], func(l format.Leaf) bool { return !sameLayers(l.Layers(offset), layers) })
}

// sameLayers compares layers by name. A layer's name is a hash of its header, which has the hashes of its
// blocks.
func sameLayers(a, b []format.Layer) bool {
	return slices.EqualFunc(a, b, func(x, y format.Layer) bool { return x.SHA256 == y.SHA256 })
}
