package dataset

import (
	"archive/tar"
	"bufio"
	"context"

	"strake/client/dataset/internal/index"
)

// loadPrevious returns an index of the regular files that the volume already holds. It
// is a local copy, because new files overwrite the volume's index.
func (im *importer) loadPrevious(ctx context.Context) (*localIndex, error) {
	t := im.target.trailer
	if t.State == index.Copying {
		return im.indexMembers(ctx)
	}
	return newLocalIndex(im.o.TempDir, func(x *localIndex, w *bufio.Writer) error {
		x.trailer = t
		buf := make([]byte, min(batchSize, t.Pages*index.PageSize))
		for at, end := t.Offset, t.Offset+t.Pages*index.PageSize; at < end; at += batchSize {
			p := buf[:min(batchSize, end-at)]
			if err := readAt(ctx, im.target.vol, p, at); err != nil {
				return err
			}
			if _, err := w.Write(p); err != nil {
				return err
			}
		}
		return nil
	})
}

// indexMembers rebuilds the index of regular files from the tar headers of an unfinished import. If two
// members have the same name, it keeps the later one.
func (im *importer) indexMembers(ctx context.Context) (*localIndex, error) {
	sorted := im.o.newSorter()
	defer sorted.Close()
	var last int64
	for m, err := range members(ctx, im.target.vol, im.target.trailer.FilesEnd) {
		if err != nil {
			return nil, err
		}
		if m.Typeflag != tar.TypeReg {
			continue
		}
		v := index.Value{Mode: index.TypeFile, Offset: m.offset, Size: m.Size}
		start, end := memberRange(m.Name, v)
		if start < last || end > im.target.trailer.FilesEnd || checkName(m.Name) != nil {
			return nil, im.target.errForeign("was modified after an import was interrupted")
		}
		if err := sorted.Add(m.Name, v.Append(nil)); err != nil {
			return nil, err
		}
		last, im.progress.Bytes = end, end
		im.report(PhaseScan)
	}
	return newLocalIndex(im.o.TempDir, func(x *localIndex, w *bufio.Writer) error {
		b := index.NewBuilder(w)
		var held index.Record
		flush := func() error {
			if held.Key == "" {
				return nil
			}
			return b.Add(held.Key, held.Value)
		}
		err := sorted.Each(func(key, value []byte) (err error) {
			if string(key) != held.Key {
				if err := flush(); err != nil {
					return err
				}
			}
			held.Key = string(key)
			held.Value, err = index.DecodeValue(value)
			return err
		})
		if err == nil {
			err = flush()
		}
		if err == nil {
			x.trailer.Files, err = b.EndTree()
		}
		x.trailer.Pages = b.Pages()
		return err
	})
}
