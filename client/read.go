package client

import (
	"context"

	"strake/client/internal/buffer"
	"strake/client/internal/reader"
	"strake/internal/layout"
)

// ReadAtContext reads len(p) bytes at off, with any alignment. As with io.ReaderAt, a
// read past the end is short and returns io.EOF. Unwritten bytes read as zeros. It
// returns verified data or an error. If ctx ends first, the contents of p are undefined,
// but p is not modified after the call returns.
//
// Errors: ErrCorrupt if more than m units of a stripe are corrupt, ErrUnavailable if
// their servers stay unreachable for 10 s, ErrDeadline, ErrOutOfRange, ErrClosed.
func (v *Volume) ReadAtContext(ctx context.Context, p []byte, off int64) (int, error) {
	return v.read(ctx, v.h.Class(), off, p)
}

// ReadIn is like ReadAtContext, but uses the named QoS class for this read.
// Errors: ErrInvalidArgument for an unknown class, and those of ReadAtContext.
func (v *Volume) ReadIn(ctx context.Context, class string, p []byte, off int64) (int, error) {
	number, err := v.h.ReadClass(ctx, class)
	if err != nil {
		return 0, err
	}
	return v.read(ctx, number, off, p)
}

// Readv reads into several buffers, one after another, from off.
func (v *Volume) Readv(ctx context.Context, bufs [][]byte, off int64) (int, error) {
	return v.read(ctx, v.h.Class(), off, bufs...)
}

func (v *Volume) read(ctx context.Context, class layout.Class, off int64, bufs ...[]byte) (int, error) {
	timer := v.h.TimeCall(ctx, class)
	size := buffer.Vec(bufs).Size()
	n, err := v.h.Reader.Read(v.h.WithClassAt(ctx, class, off, size), class, off, bufs...)
	timer.Stop(size, err)
	return n, err
}

// MaxBatchRanges is the most ranges that one call of ReadBatch takes.
const MaxBatchRanges = 65536

// Range is one part of a batched read: len(Buf) bytes at Offset.
type Range struct {
	Offset int64
	Buf    []byte
}

// ReadBatch fills the buffers of all ranges, or returns an error and leaves their contents
// undefined. It merges neighbouring ranges, groups the rest by shard and server, and reads
// straight into the buffers. Ranges may have any order, alignment and length. They may
// overlap in the volume, but their buffers must not overlap in memory. Each range counts
// as one read in Stats, Meter and Trace. A batch is not atomic with respect to writes.
//
// Errors: ErrOutOfRange if a range is not entirely within the volume, ErrTooLarge for more
// than MaxBatchRanges ranges, and those of ReadAtContext.
func (v *Volume) ReadBatch(ctx context.Context, ranges []Range) error {
	return v.readBatch(ctx, v.h.Class(), ranges)
}

// ReadBatchIn is like ReadBatch, but uses the named QoS class; "" is the handle's class.
func (v *Volume) ReadBatchIn(ctx context.Context, class string, ranges []Range) error {
	if class == "" {
		return v.ReadBatch(ctx, ranges)
	}
	number, err := v.h.ReadClass(ctx, class)
	if err != nil {
		return err
	}
	return v.readBatch(ctx, number, ranges)
}

func (v *Volume) readBatch(ctx context.Context, class layout.Class, ranges []Range) error {
	timer := v.h.TimeCall(ctx, class)
	err := reader.ReadBatch(v.h.WithClass(ctx, class), &v.h.Reader, class, ranges)
	total := 0
	for _, r := range ranges {
		total += len(r.Buf)
	}
	if total > 0 {
		timer.Stop(total, err)
	}
	return err
}
