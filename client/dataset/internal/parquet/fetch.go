package parquet

import (
	"bufio"
	"bytes"
	"cmp"
	"context"
	"io"
	"slices"

	"golang.org/x/sync/errgroup"
)

const (
	// readBytes is how much of a file a conversion reads ahead. Each request to an object store takes
	// milliseconds, and many corpora have row groups of only a thousand rows.
	readBytes = 8 << 20
	// minReadBytes is the least that one column reads ahead in a larger row group.
	minReadBytes = 16 << 10
	// parallelReads is how many requests are in flight for columns that are not adjacent.
	parallelReads = 8
)

// byteStream is a buffered reader.
type byteStream interface {
	io.Reader
	io.ByteReader
}

// fetcher reads the chunks of one conversion.
type fetcher struct {
	source Source
	buf    []byte
}

// fetch returns a stream for each chunk of the first row groups, which is valid until the next call. It reads as
// many groups as fit in readBytes. If the first does not fit, it returns streams that read that group as they go.
func (f *fetcher) fetch(ctx context.Context, groups []rowGroup) ([][]byteStream, error) {
	n, total := 0, int64(0)
	for ; n < len(groups) && total+groups[n].length <= readBytes; n++ {
		total += groups[n].length
	}
	if n == 0 {
		return [][]byteStream{stream(ctx, f.source, groups[0])}, nil
	}
	f.buf = resize(f.buf, int(total))
	return load(ctx, f.source, groups[:n], f.buf)
}

// stream gives each chunk a share of readBytes, in proportion to its length.
func stream(ctx context.Context, source Source, group rowGroup) (streams []byteStream) {
	file := readerAt(func(p []byte, offset int64) error { return source(ctx, p, offset) })
	for _, c := range group.chunks {
		share := max(minReadBytes, int(readBytes*float64(c.length)/float64(group.length)))
		streams = append(streams, bufio.NewReaderSize(io.NewSectionReader(file, c.offset, c.length), share))
	}
	return streams
}

// load reads row groups whole into buf, with one request for each run of adjacent chunks.
func load(ctx context.Context, source Source, groups []rowGroup, buf []byte) ([][]byteStream, error) {
	type wanted struct {
		chunk
		stream *byteStream
	}
	var chunks []wanted
	streams := make([][]byteStream, len(groups))
	for i, group := range groups {
		streams[i] = make([]byteStream, len(group.chunks))
		for j, c := range group.chunks {
			chunks = append(chunks, wanted{c, &streams[i][j]})
		}
	}
	slices.SortFunc(chunks, func(a, b wanted) int { return cmp.Compare(a.offset, b.offset) })

	reads, ctx := errgroup.WithContext(ctx)
	reads.SetLimit(parallelReads)
	for len(chunks) > 0 {
		start := chunks[0].offset
		end, n := start, 0
		for ; n < len(chunks) && chunks[n].offset == end; n++ {
			end += chunks[n].length
		}
		run := buf[:end-start]
		for _, c := range chunks[:n] {
			*c.stream = bytes.NewBuffer(run[c.offset-start:][:c.length])
		}
		reads.Go(func() error { return source(ctx, run, start) })
		chunks, buf = chunks[n:], buf[len(run):]
	}
	return streams, reads.Wait()
}

// readerAt makes an io.ReaderAt of a function that fills p or fails.
type readerAt func(p []byte, offset int64) error

func (read readerAt) ReadAt(p []byte, offset int64) (int, error) {
	if err := read(p, offset); err != nil {
		return 0, err
	}
	return len(p), nil
}
