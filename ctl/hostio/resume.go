package hostio

import (
	"bytes"
	"context"

	"strake/internal/errs"
)

// ErrOtherData marks the error of a resumed import whose volume does not hold what the source has.
const ErrOtherData errs.Reason = "other-data"

// checkSkipped fails unless the volume holds n skipped bytes of the source at an offset. data is nil for a hole.
func (c *importer) checkSkipped(ctx context.Context, data []byte, off, n int64) error {
	var from int64 // the bytes before this position in data have been compared
	same := true
	err := c.eachHeld(ctx, off, n, func(at int64, held []byte) bool {
		if data == nil {
			same = isZero(held)
		} else {
			same = isZero(data[from:at]) && bytes.Equal(data[at:][:len(held)], held)
			from = at + int64(len(held))
		}
		return same
	})
	if err != nil || same && isZero(data[from:]) {
		return err
	}
	return ErrOtherData.Mark(errs.New(errs.Conflict, "", "the volume does not hold the %d bytes of the source that --skip leaves out", c.Skip).
		WithHint("check the names of the volume and the source, and that the source has not changed"))
}

// checkUnused fails if writing n bytes at an offset would change a byte of the volume that is not zero. An
// import that was killed may have left more of the source than it had flushed. data is nil for a hole.
func (c *importer) checkUnused(ctx context.Context, data []byte, off, n int64) error {
	changed := int64(-1)
	err := c.eachHeld(ctx, off, n, func(at int64, held []byte) bool {
		for i, b := range held {
			if b != 0 && (data == nil || b != data[at+int64(i)]) {
				changed = off + at + int64(i)
				return false
			}
		}
		return true
	})
	if err != nil || changed < 0 {
		return err
	}
	return ErrOtherData.Mark(errs.New(errs.AlreadyExists, "", "it would overwrite the data that the volume holds from offset %d on", changed).
		WithHint("check the name of the volume"))
}

// eachHeld calls visit with the parts of a range that the volume stores, until that returns false. at is a part's position in the range.
func (c *importer) eachHeld(ctx context.Context, off, n int64, visit func(at int64, held []byte) bool) error {
	end := min(off+n, c.Volume.Size())
	if end <= off {
		return nil
	}
	if c.held == nil {
		c.held = make([]byte, chunk)
	}
	for e, err := range c.Volume.Extents(ctx, off, end-off) {
		if err != nil {
			return err
		}
		for at, to := max(off, e.Offset), min(end, e.End()); at < to; at += chunk {
			held := c.held[:min(to-at, chunk)]
			if _, err := c.Volume.ReadAtContext(ctx, held, at); err != nil || !visit(at-off, held) {
				return err
			}
		}
	}
	return nil
}

func isZero(p []byte) bool { return bytes.Count(p, []byte{0}) == len(p) }
