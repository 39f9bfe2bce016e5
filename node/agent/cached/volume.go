package cached

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"sync/atomic"

	"strake/client"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/node/agent/cache"
)

// hitParallelism bounds the reads that one batch has in flight on the cache disk.
const hitParallelism = 16

// dataVolumeMark distinguishes a data volume's ID from segment IDs, because both go in the same field of a key.
const dataVolumeMark = 1 << 63

// Volume reads a volume through the node cache. It is safe for concurrent use.
type Volume struct {
	*client.Volume
	store     *cache.Cache
	partition uint64 // the value for cache.Key.Cell
	reader    uint64 // identifies the volume to the eviction policy
	class     string // the class in which the snapshot was opened
	isData    bool

	plan atomic.Pointer[prefetchPlan] // nil until Reserve has found room for the snapshot
}

// Snapshot wraps a snapshot so that it is read through a partition of the cache. Its extent map translates
// offsets to the addresses in segments, so versions of a dataset share cached data. reader is a number that
// all handles of the snapshot have in common.
func Snapshot(v *client.Volume, class string, store *cache.Cache, partition, reader uint64) *Volume {
	return &Volume{Volume: v, store: store, partition: partition, reader: reader, class: class}
}

// Data wraps a data volume of a file system so that it is read through a partition of the cache. Each of
// its blocks is written once, so the offset identifies it, wherever garbage collection moves it.
func Data(v *client.Volume, store *cache.Cache, partition uint64) *Volume {
	return &Volume{Volume: v, store: store, partition: partition, reader: v.Position().Volume, isData: true}
}

// piece is a part of a read that lies in one slot.
type piece struct {
	client.Range
	span cache.Span
	fill *cache.Fill // for a miss that the cache wants
}

// fillRange returns the read that fills p.fill.
func (p piece) fillRange() client.Range {
	return client.Range{Offset: p.Offset - int64(p.span.Start-p.fill.Span.Start), Buf: p.fill.Buf}
}

// spans visits the stored bytes from off to end in order, one slot at a time.
func (s *Volume) spans(ctx context.Context, off, end int64, visit func(off int64, span cache.Span)) error {
	var few [4]client.Location
	locations, err := s.locate(ctx, off, end-off, few[:0])
	for _, l := range locations {
		for at, stop := l.Offset, l.Offset+l.Length; at < stop; {
			address := l.Address + at - l.Offset
			start := address % cache.SlotSize
			n := min(stop-at, cache.SlotSize-start)
			key := cache.Key{Cell: s.partition, Segment: l.Segment, Number: uint64(address / cache.SlotSize)}
			visit(at, cache.Span{Key: key, Start: int(start), End: int(start + n), Origin: at - start})
			at += n
		}
	}
	return err
}

func (s *Volume) locate(ctx context.Context, off, n int64, into []client.Location) ([]client.Location, error) {
	if s.isData {
		return append(into, client.Location{Offset: off, Length: n, Segment: dataVolumeMark | s.reader, Address: off}), nil
	}
	return s.Locate(ctx, off, n, into)
}

// split divides ranges into pieces, and zeroes the parts that are not stored.
func (s *Volume) split(ctx context.Context, ranges []client.Range) (pieces []piece, err error) {
	for _, r := range ranges {
		if r.Offset < 0 || int64(len(r.Buf)) > s.Size()-r.Offset {
			return nil, errs.New(errs.OutOfRange, "", "%d bytes at %d are outside its %d bytes", len(r.Buf), r.Offset, s.Size())
		}
		done := 0
		err := s.spans(ctx, r.Offset, r.Offset+int64(len(r.Buf)), func(off int64, span cache.Span) {
			at := int(off - r.Offset)
			clear(r.Buf[done:at])
			done = at + span.Len()
			pieces = append(pieces, piece{Range: client.Range{Offset: off, Buf: r.Buf[at:done]}, span: span})
		})
		if err != nil {
			return nil, err
		}
		clear(r.Buf[done:])
	}
	return pieces, nil
}

// ReadBatchIn reads the hits from the cache disk while it fetches the misses from the cell.
func (s *Volume) ReadBatchIn(ctx context.Context, class string, ranges []client.Range) error {
	// Hits count towards the class's latency objective too. An empty batch does no I/O, but lets the
	// volume claim the call (see package call). Its errors matter only to a miss, whose own read
	// reports them again.
	_ = s.Volume.ReadBatchIn(ctx, class, nil)
	pieces, err := s.split(call.WithClass(ctx, class), ranges)
	if err != nil {
		return errs.Wrap(err, "read %s", s.Name())
	}
	var hits, misses []piece
	for _, p := range pieces {
		var cached bool
		cached, p.fill = s.store.Lookup(s.reader, p.span)
		if cached {
			hits = append(hits, p)
		} else {
			misses = append(misses, p)
		}
	}
	if len(hits) == 1 && len(misses) == 0 { // a small read needs no goroutines
		if s.store.Read(ctx, cmp.Or(class, s.class), hits[0].span, hits[0].Buf) {
			return nil
		}
		return s.fetch(ctx, class, hits)
	}
	wait := s.readHits(ctx, cmp.Or(class, s.class), hits)
	err = s.fetch(ctx, class, misses)
	if failed := wait(); err == nil {
		err = s.fetch(ctx, class, failed)
	}
	return err
}

// readHits starts to read pieces from the cache. wait returns those that were not read.
func (s *Volume) readHits(ctx context.Context, class string, hits []piece) (wait func() []piece) {
	var group sync.WaitGroup
	var next atomic.Int64
	read := make([]bool, len(hits))
	for range min(len(hits), hitParallelism) {
		group.Go(func() {
			for i := next.Add(1) - 1; i < int64(len(hits)) && ctx.Err() == nil; i = next.Add(1) - 1 {
				read[i] = s.store.Read(ctx, class, hits[i].span, hits[i].Buf)
			}
		})
	}
	return func() (failed []piece) {
		group.Wait()
		for i, p := range hits {
			if !read[i] {
				failed = append(failed, p)
			}
		}
		return failed
	}
}

// fetch reads pieces from the cell, and commits or aborts their fills. A piece with a fill
// goes through the fill's buffer, because the application could modify its own buffer meanwhile.
func (s *Volume) fetch(ctx context.Context, class string, pieces []piece) error {
	if len(pieces) == 0 {
		return nil
	}
	batch := make([]client.Range, len(pieces))
	for i, p := range pieces {
		batch[i] = p.Range
		if p.fill != nil {
			batch[i] = p.fillRange()
		}
	}
	err := s.readFromCell(ctx, class, batch)
	for _, p := range pieces {
		switch {
		case p.fill == nil:
		case err != nil:
			p.fill.Abort()
		default:
			copy(p.Buf, p.fill.Buf[p.span.Start-p.fill.Span.Start:])
			p.fill.Commit()
		}
	}
	return err
}

// readFromCell reads a batch that is not empty. Read-ahead follows only single reads, so the pieces
// of one read are joined again. Readv can do that only in the handle's class.
func (s *Volume) readFromCell(ctx context.Context, class string, batch []client.Range) error {
	if bufs := consecutive(batch); bufs != nil && !s.isData && (class == "" || class == s.class) {
		_, err := s.Readv(ctx, bufs, batch[0].Offset)
		return err
	}
	for part := range slices.Chunk(batch, client.MaxBatchRanges) {
		if err := s.Volume.ReadBatchIn(ctx, class, part); err != nil {
			return err
		}
	}
	return nil
}

// consecutive returns the buffers of ranges that follow each other without a gap, or else nil.
func consecutive(batch []client.Range) (bufs [][]byte) {
	next := batch[0].Offset
	for _, r := range batch {
		if r.Offset != next {
			return nil
		}
		bufs = append(bufs, r.Buf)
		next += int64(len(r.Buf))
	}
	return bufs
}
