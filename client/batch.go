package client

import (
	"context"

	"strake/internal/errs"
)

// MaxBatchRanges is the most ranges that one ReadBatch takes.
const MaxBatchRanges = 65536

// Range is one part of a batched read: len(Buf) bytes at Offset.
type Range struct {
	Offset int64
	Buf    []byte
}

// ReadBatch fills the buffers of all ranges, or returns an error.
func (v *Volume) ReadBatch(ctx context.Context, ranges []Range) error {
	return v.ReadBatchIn(ctx, "", ranges)
}

// ReadBatchIn is like ReadBatch, but uses the named QoS class; "" is the handle's.
func (v *Volume) ReadBatchIn(ctx context.Context, class string, ranges []Range) error {
	if len(ranges) > MaxBatchRanges {
		return errs.New(errs.TooLarge, "read "+v.name, "a batch has at most %d ranges, not %d", MaxBatchRanges, len(ranges))
	}
	for _, r := range ranges {
		if size := v.Size(); r.Offset < 0 || int64(len(r.Buf)) > size-r.Offset {
			return errs.New(errs.OutOfRange, "read "+v.name, "%d bytes at %d are outside the volume's %d bytes", len(r.Buf), r.Offset, size)
		}
	}
	for _, r := range ranges {
		var err error
		switch {
		case len(r.Buf) == 0:
		case class == "":
			_, err = v.ReadAtContext(ctx, r.Buf, r.Offset)
		default:
			_, err = v.ReadIn(ctx, class, r.Buf, r.Offset)
		}
		if err != nil {
			return err
		}
	}
	return nil
}
