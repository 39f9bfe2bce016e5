package reader

import (
	"cmp"
	"context"
	"slices"

	"strake/client/stats"
	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// MaxBatchRanges limits the ranges of one batch.
	MaxBatchRanges = 65536
	// A batch is read in rounds of at most roundRanges ranges, and about roundBytes for each
	// data shard. That bounds the padding, and keeps a round within the connections' windows.
	roundRanges = 1024
	roundBytes  = 12 << 20
)

// Range is len(Buf) bytes at Offset.
type Range = struct {
	Offset int64
	Buf    []byte
}

// ReadBatch fills the buffers of all ranges or returns an error. The ranges may have any
// order and alignment. They may overlap in the volume, but not in memory.
func ReadBatch[R ~Range](ctx context.Context, rd *Reader, class layout.Class, batch []R) error {
	switch {
	case rd.closed.Load():
		return rd.errClosed()
	case len(batch) > MaxBatchRanges:
		return errs.New(errs.TooLarge, "read "+rd.Name, "the batch has %d ranges, and the limit is %d", len(batch), MaxBatchRanges).
			WithHint("split it into several batches")
	}
	ranges, size := make([]Range, 0, len(batch)), rd.Map.Size()
	for i := range batch {
		switch g := Range(batch[i]); {
		case g.Offset < 0 || int64(len(g.Buf)) > size-g.Offset:
			return errs.New(errs.OutOfRange, "read "+rd.Name, "range %d (%d bytes at %d) is outside the volume's %d bytes", i, len(g.Buf), g.Offset, size)
		case len(g.Buf) > 0:
			ranges = append(ranges, g)
		}
	}
	return rd.readRanges(ctx, class, ranges)
}

// readRanges reads ranges that are valid and not empty. It reorders them.
func (rd *Reader) readRanges(ctx context.Context, class layout.Class, ranges []Range) error {
	began := rd.Stats.Begin()
	if len(ranges) == 1 { // it may belong to a stream that read-ahead should follow
		_, err := rd.Read(ctx, class, ranges[0].Offset, ranges[0].Buf)
		return err
	}
	slices.SortFunc(ranges, func(a, b Range) int { return cmp.Compare(a.Offset, b.Offset) })
	var err error
	for rest := ranges; len(rest) > 0 && err == nil; {
		rest, err = rd.readRound(ctx, class, rest)
	}
	err = errs.Wrap(err, "read %s: a batch of %d ranges", rd.Name, len(ranges))
	for _, g := range ranges {
		rd.Stats.End(class, stats.Read, g.Offset, len(g.Buf), began, err)
		if err == nil {
			rd.Stats.Reads.Add(1)
			rd.Stats.ReadBytes.Add(uint64(len(g.Buf)))
		}
	}
	return err
}

// readRound reads a prefix of the sorted ranges with one request, and returns the rest.
// It fetches bytes that several ranges share once, and copies them afterwards.
func (rd *Reader) readRound(ctx context.Context, class layout.Class, ranges []Range) (rest []Range, err error) {
	r := newRequest(class)
	defer r.free()
	var shared []Copy
	n, bytes := 0, 0
	for ; n < min(len(ranges), roundRanges) && r.dest.size() < roundBytes*max(1, int(rd.K)); n++ {
		off, p := ranges[n].Offset, ranges[n].Buf
		if overlap := min(r.end-off, int64(len(p))); overlap > 0 {
			shared = append(shared, Copy{Data: p[:overlap], At: r.dest.size() - int(r.end-off)})
			off, p = off+overlap, p[overlap:]
		}
		if len(p) > 0 {
			r.add(off, p)
			bytes += len(p)
		}
	}
	if err := rd.waitForLimit(ctx, bytes, n); err != nil {
		return nil, err
	}
	if err := rd.fill(ctx, r); err != nil {
		return nil, err
	}
	for _, c := range shared {
		r.dest.readAt(c.Data, c.At)
		rd.Stats.CopiedBytes.Add(uint64(len(c.Data)))
	}
	return ranges[n:], nil
}
