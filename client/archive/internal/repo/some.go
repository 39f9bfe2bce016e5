package repo

import (
	"cmp"
	"context"
	"io"
	"slices"

	"strake/client/archive/internal/format"
)

// ReadSome reads some blocks of a chunk into their places in buf, which starts at block number first. The caller
// must leave out the blocks that hold only zeros. Blocks that lie less than a frame apart in a layer share a request,
// so no frame is downloaded twice.
func (r Repo) ReadSome(ctx context.Context, o *format.Overlay, blocks []int, first int, buf []byte) error {
	blocks = slices.Clone(blocks)
	slices.SortFunc(blocks, func(a, b int) int {
		return cmp.Or(cmp.Compare(o.Blocks[a].Layer, o.Blocks[b].Layer), cmp.Compare(a, b))
	})
	for len(blocks) > 0 {
		n := 1
		for n < len(blocks) && areNear(o.Blocks[blocks[n-1]], o.Blocks[blocks[n]]) {
			n++
		}
		if err := r.readNear(ctx, o, blocks[:n], first, buf); err != nil {
			return err
		}
		blocks = blocks[n:]
	}
	return nil
}

func areNear(earlier, later format.Source) bool {
	return earlier.Layer == later.Layer && later.Offset-earlier.Offset <= format.FrameBytes
}

// readNear reads blocks of one layer with one request, and skips those between them.
func (r Repo) readNear(ctx context.Context, o *format.Overlay, blocks []int, first int, buf []byte) error {
	from, to := o.Blocks[blocks[0]], o.Blocks[blocks[len(blocks)-1]]
	return r.readLayer(ctx, o.Layers[from.Layer-1], from.Offset, to.Offset+format.BlockBytes-from.Offset, func(body io.Reader) error {
		at := from.Offset
		for _, block := range blocks {
			source := o.Blocks[block]
			if _, err := io.CopyN(io.Discard, body, source.Offset-at); err != nil {
				return err
			}
			place := buf[(block-first)*format.BlockBytes:][:format.BlockBytes]
			if err := readBlocks(body, place, func(int) format.Hash { return source.Hash }); err != nil {
				return err
			}
			at = source.Offset + format.BlockBytes
		}
		return nil
	})
}
