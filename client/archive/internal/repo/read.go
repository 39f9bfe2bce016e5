package repo

import (
	"context"
	"crypto/sha256"
	"io"
	"slices"

	"strake/client/archive/internal/format"
	"strake/client/s3"
	"strake/internal/errs"
)

// Page reads the page of an image that holds an offset. It is empty if the image has no data there.
func (r Repo) Page(ctx context.Context, image format.Image, offset int64) (page *format.Page, err error) {
	i := slices.IndexFunc(image.Pages, func(p format.PageRef) bool { return p.Offset == offset-offset%format.PageBytes })
	if i < 0 {
		return &format.Page{}, nil
	}
	secret, err := r.Keys.Find(image.Key)
	if err != nil {
		return nil, err
	}
	key := r.dataKey(image.Pages[i].Ref)
	err = r.readDocument(ctx, key, func(p []byte) (err error) {
		if p, err = secret.Decrypt(p); err == nil {
			page, err = format.DecodePage(p, image.Pages[i], image, secret.Sum)
		}
		return err
	})
	return page, r.mustExist(key, err)
}

// mustExist turns the absence of an object that an archive refers to into corruption.
func (r Repo) mustExist(key string, err error) error {
	if s3.IsMissing(err) {
		return errs.Wrap(format.Corrupt("the object is missing: the archive is damaged, or has just been removed"), "read %s", r.Objects.URL(key))
	}
	return err
}

// readLayer passes n bytes at off of a decoded layer to read, or all of it if n is 0.
func (r Repo) readLayer(ctx context.Context, l format.Layer, off, n int64, read func(io.Reader) error) error {
	secret, err := r.Keys.Find(l.Key)
	if err != nil {
		return err
	}
	key := r.dataKey(l.Ref)
	from, size := storedRange(l, off, n)
	err = r.Objects.Get(ctx, key, from, size, func(body io.Reader) error {
		err := r.Codec.decoded(body, l, secret, off, read)
		if err == io.EOF || err == io.ErrUnexpectedEOF {
			err = format.Corrupt("the object is truncated")
		}
		return errs.Wrap(err, "read %s", r.Objects.URL(key))
	})
	return r.RecordDamage(ctx, l.Ref, r.mustExist(key, err))
}

// hasher returns the hash function that names a layer. readLayer must have opened the layer.
func (r Repo) hasher(l format.Layer) format.Hasher {
	key, _ := r.Keys.Find(l.Key)
	return key.Sum
}

func (r Repo) readHeader(body io.Reader, l format.Layer) ([]format.Entry, error) {
	p := make([]byte, l.HeaderBytes())
	if _, err := io.ReadFull(body, p); err != nil {
		return nil, err
	}
	return format.DecodeHeader(p, l, r.hasher(l))
}

// readBlocks fills p with consecutive blocks, and checks each against its hash.
func readBlocks(body io.Reader, p []byte, want func(i int) format.Hash) error {
	if _, err := io.ReadFull(body, p); err != nil {
		return err
	}
	for i := 0; len(p) > 0; i, p = i+1, p[format.BlockBytes:] {
		if sha256.Sum256(p[:format.BlockBytes]) != want(i) {
			return format.Corrupt("a block does not match its SHA-256")
		}
	}
	return nil
}

// Overlay reads the headers of a chunk's layers.
func (r Repo) Overlay(ctx context.Context, layers []format.Layer) (*format.Overlay, error) {
	o := &format.Overlay{}
	for _, l := range layers {
		var entries []format.Entry
		err := r.readLayer(ctx, l, 0, l.HeaderBytes(), func(body io.Reader) (err error) {
			entries, err = r.readHeader(body, l)
			return err
		})
		if err != nil {
			return nil, err
		}
		o.Add(l, entries)
	}
	return o, nil
}

// ReadChunk fills buf with a whole chunk, with one request for each layer. It checks every block
// of every layer.
func (r Repo) ReadChunk(ctx context.Context, layers []format.Layer, buf []byte) error {
	var hasData [format.ChunkBlocks]bool
	for _, l := range layers {
		err := r.readLayer(ctx, l, 0, 0, func(body io.Reader) error {
			entries, err := r.readHeader(body, l)
			for err == nil && len(entries) > 0 {
				run := adjacent(entries)
				if !run[0].IsHole() {
					err = readBlocks(body, blocksOf(buf, run), func(i int) format.Hash { return run[i].Hash })
				}
				for _, e := range run {
					hasData[e.Block] = !e.IsHole()
				}
				entries = entries[len(run):]
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	for i, has := range hasData {
		if !has {
			clear(buf[i*format.BlockBytes:][:format.BlockBytes])
		}
	}
	return nil
}

// adjacent returns the first entries that are consecutive blocks, and all holes or all data.
func adjacent(entries []format.Entry) []format.Entry {
	n := 1
	for n < len(entries) && entries[n].Block == entries[0].Block+n && entries[n].IsHole() == entries[0].IsHole() {
		n++
	}
	return entries[:n]
}

func blocksOf(chunk []byte, run []format.Entry) []byte {
	return chunk[run[0].Block*format.BlockBytes:][:len(run)*format.BlockBytes]
}

// ReadBlocks fills p with blocks of a chunk, from the block first on. It downloads only those, or their frames.
func (r Repo) ReadBlocks(ctx context.Context, o *format.Overlay, first int, p []byte) error {
	for len(p) > 0 {
		sources, n := o.Blocks[first:], 1
		if sources[0].Hash == (format.Hash{}) {
			clear(p[:format.BlockBytes])
		} else {
			for n < len(p)/format.BlockBytes && sources[n].Layer == sources[0].Layer && sources[n].Hash != (format.Hash{}) {
				n++
			}
			err := r.readLayer(ctx, o.Layers[sources[0].Layer-1], sources[0].Offset, int64(n)*format.BlockBytes, func(body io.Reader) error {
				return readBlocks(body, p[:n*format.BlockBytes], func(i int) format.Hash { return sources[i].Hash })
			})
			if err != nil {
				return err
			}
		}
		first, p = first+n, p[n*format.BlockBytes:]
	}
	return nil
}
