package dcp

import (
	"context"
	"io"
	"slices"
	"sync"

	"golang.org/x/sync/errgroup"

	"strake/client"
	"strake/client/checkpoint"
	"strake/internal/errs"
)

const (
	rankConcurrency = 4
	readBytes       = 8 << 20
)

// Export writes an open checkpoint into dir, which it creates if necessary. The directory must
// be empty except for files left by an interrupted export. .metadata appears last, so PyTorch never loads a
// partial export. progress is called with the size of each read, by one goroutine at a time. Errors:
// AlreadyExists, Version, Corrupt, and those of the cell and the file system.
func Export(ctx context.Context, cell *client.Cell, c *checkpoint.Checkpoint, dir string, progress func(int64)) (err error) {
	defer func() { err = errs.Wrap(err, "export checkpoint %s step %d", c.Run, c.Step) }()
	stored := make([]byte, c.MetadataBytes)
	if err := c.ReadMetadata(ctx, stored); err != nil {
		return err
	}
	from := Source{Metadata: stored, Open: func(ctx context.Context, rank int64) (ReadFunc, func(), error) {
		volume, err := cell.Open(ctx, c.Ranks[rank].Snapshot, client.OpenOptions{Class: checkpoint.Class})
		return func(p []byte, offset int64) (int, error) { return volume.ReadAtContext(ctx, p, offset) }, func() { volume.Close() }, err
	}}
	for _, rank := range c.Ranks {
		from.RankBytes = append(from.RankBytes, rank.Bytes)
	}
	return Write(ctx, from, dir, progress)
}

// ReadFunc reads the data of a rank.
type ReadFunc func(p []byte, offset int64) (int, error)

// Source is a checkpoint, wherever it is stored.
type Source struct {
	Metadata  []byte
	RankBytes []int64
	Private   bool // only the owner may access the exported files
	// Open is called for the ranks that have data.
	Open func(ctx context.Context, rank int64) (read ReadFunc, done func(), _ error)
}

// Write is Export for any source.
func Write(ctx context.Context, from Source, dir string, progress func(int64)) error {
	ranks := make([]checkpoint.Rank, len(from.RankBytes))
	for i, n := range from.RankBytes {
		ranks[i].Bytes = n
	}
	m, err := decodeMetadata(from.Metadata, ranks)
	if err != nil {
		return err
	}
	d, err := openDirectory(dir, from.Private)
	if err != nil {
		return err
	}
	defer d.close()

	var mu sync.Mutex
	report := func(n int64) {
		mu.Lock()
		defer mu.Unlock()
		progress(n)
	}
	byRank := map[int64][]*item{}
	for _, it := range m.items {
		byRank[it.rank] = append(byRank[it.rank], it)
	}
	var files []string
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(rankConcurrency)
	for rank, items := range byRank {
		files = append(files, rankFile(rank))
		group.Go(func() error {
			return d.write(rankFile(rank), func(w io.Writer) error { return copyRank(ctx, from, rank, items, w, report) })
		})
	}
	if err := group.Wait(); err != nil {
		return err
	}
	if err := d.write(metadataFile, func(w io.Writer) error { _, err := w.Write(m.encode()); return err }); err != nil {
		return err
	}
	return d.complete(files, metadataFile)
}

// copyRank writes a rank's items, and records where they are.
func copyRank(ctx context.Context, from Source, rank int64, items []*item, w io.Writer, progress func(int64)) error {
	source := &rankReader{size: from.RankBytes[rank], progress: progress}
	if source.size > 0 {
		read, done, err := from.Open(ctx, rank)
		if err != nil {
			return err
		}
		defer done()
		source.read = read
	}
	out := &counter{Writer: w}
	for _, it := range items {
		var err error
		data := io.NewSectionReader(source, it.offset, it.bytes)
		it.at = out.n
		if it.isTensor {
			err = writeTensor(out, it, data)
		} else {
			_, err = io.Copy(out, data)
		}
		if err != nil {
			return err
		}
		it.length = out.n - it.at
	}
	return nil
}

// rankReader turns small reads in ascending order into large ones.
type rankReader struct {
	read     ReadFunc
	size     int64
	progress func(int64)
	start    int64 // the offset of window
	window   []byte
}

func (r *rankReader) ReadAt(p []byte, offset int64) (n int, err error) {
	for n < len(p) {
		if offset < r.start || offset >= r.start+int64(len(r.window)) {
			length := int(min(readBytes, r.size-offset))
			r.start, r.window = offset, slices.Grow(r.window[:0], length)[:length]
			if _, err := r.read(r.window, offset); err != nil {
				return n, err
			}
			r.progress(int64(length))
		}
		copied := copy(p[n:], r.window[offset-r.start:])
		n, offset = n+copied, offset+int64(copied)
	}
	return n, nil
}

type counter struct {
	io.Writer
	n int64
}

func (c *counter) Write(p []byte) (int, error) {
	n, err := c.Writer.Write(p)
	c.n += int64(n)
	return n, err
}
