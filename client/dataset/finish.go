package dataset

import (
	"cmp"
	"context"
	"encoding/binary"

	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/tarfmt"
)

// finish writes everything after the regular files, and turns removed files into padding.
func (im *importer) finish(ctx context.Context) error {
	t := im.target
	im.report(PhaseIndex)
	if err := t.save(ctx); err != nil { // the index may still be refused
		return err
	}
	x, err := im.buildIndex(ctx)
	if err != nil {
		return err
	}
	defer x.close()
	im.entries.Close()
	if err := im.checkLinks(ctx, x); err != nil {
		return err
	}
	if err := cmp.Or(im.refused.err(), im.exclude.check()); err != nil {
		return err
	}
	x.trailer.Options = im.stored
	if x.trailer.ID, err = im.newID(ctx, x); err != nil {
		return err
	}
	if im.indexer != nil {
		if err := im.indexer.appendTo(ctx, x); err != nil {
			return err
		}
	}

	// Removed files that follow the last remaining file are truncated away, not padded.
	t.trailer.FilesEnd, x.trailer.Tag = x.trailer.FilesEnd, t.trailer.Tag
	if err := t.save(ctx); err != nil {
		return err
	}
	if err := im.writeTail(ctx, x); err != nil {
		return err
	}
	x.trailer.State = index.Indexed
	t.trailer = x.trailer
	if err := t.save(ctx); err != nil {
		return err
	}
	if err := im.pad(ctx, x); err != nil {
		return err
	}
	if t.trailer.FirstBlock, err = t.firstBlock(ctx); err != nil {
		return err
	}
	t.trailer.State = index.Complete
	if err := t.save(ctx); err != nil {
		return err
	}
	return t.vol.Flush(ctx)
}

// writeTail writes the members of links and directories, the end of the tar and the indexes,
// and erases older data after them. It sets the offsets in x's trailer.
func (im *importer) writeTail(ctx context.Context, x *localIndex) error {
	at, err := im.writeNodes(ctx, x)
	if err != nil {
		return err
	}
	offset, size := roundToBlock(at+tarfmt.EndSize), x.trailer.Pages*index.PageSize+x.trailer.Samples.Pages*index.SamplePageSize
	x.trailer.MembersEnd, x.trailer.Offset = at, offset
	if err := im.target.reserve(ctx, offset+size); err != nil {
		return err
	}
	if err := im.copier.putZeros(ctx, appending, at, offset-at); err != nil {
		return err
	}
	err = im.copier.span(ctx, appending, offset, size, func(_ *batch, part []byte, at int64) error {
		_, err := x.file.ReadAt(part, at)
		return err
	})
	if err != nil {
		return err
	}
	if err := im.copier.drain(ctx); err != nil {
		return err
	}
	if end := offset + size; end < im.target.oldEnd {
		return im.target.vol.Discard(ctx, end, im.target.oldEnd-end)
	}
	return nil
}

// writeNodes writes the members of links and directories, and returns where they end.
// Directories come last, so that tar sets their modes and times after it has filled them.
func (im *importer) writeNodes(ctx context.Context, x *localIndex) (at int64, _ error) {
	at = x.trailer.FilesEnd
	for _, kind := range []int64{index.TypeSymlink, index.TypeDir} {
		for r, err := range x.Scan(ctx, x.trailer.Nodes, 0, x.trailer.Nodes.Records) {
			if err != nil {
				return 0, err
			}
			// The root needs a member only to keep its files private when they are extracted.
			if r.Type() != kind || r.Key == "" && r.Mode&0o055 == 0o055 {
				continue
			}
			im.header = tarHeader(cmp.Or(index.NodeName(r.Key), "."), r.Value).Append(im.header[:0])
			end := at + int64(len(im.header))
			if err := im.target.reserve(ctx, end); err != nil {
				return 0, err
			}
			if err := im.copier.put(ctx, appending, at, im.header); err != nil {
				return 0, err
			}
			at = end
		}
	}
	return at, nil
}

// pad writes padding into every gap between the regular files of x.
func (im *importer) pad(ctx context.Context, x *localIndex) error {
	if x.used == x.trailer.FilesEnd {
		return nil
	}
	order, ranges := binary.BigEndian, im.o.newSorter()
	defer ranges.Close()
	for r, err := range x.Scan(ctx, x.trailer.Files, 0, x.trailer.Files.Records) {
		if err == nil {
			start, end := memberRange(r.Key, r.Value)
			err = ranges.Add(string(order.AppendUint64(nil, uint64(start))), order.AppendUint64(nil, uint64(end)))
		}
		if err != nil {
			return err
		}
	}
	var at int64
	err := ranges.Each(func(start, end []byte) error {
		for p := range tarfmt.Padding(at, int64(order.Uint64(start))) {
			if err := im.copier.put(ctx, inPlace, p.Offset, p.Header); err != nil {
				return err
			}
			if err := im.copier.putZeros(ctx, inPlace, p.Offset+tarfmt.Block, p.Size-tarfmt.Block); err != nil {
				return err
			}
		}
		at = int64(order.Uint64(end))
		return nil
	})
	if err != nil {
		return err
	}
	return im.copier.drain(ctx)
}
