package hostio

import (
	"bytes"
	"context"
	"io"
	"iter"
)

// blockSize is the granularity at which zeros are detected: the block size of volumes
// and of the common file systems.
const blockSize = 4096

var zeros [1 << 20]byte

// Runs splits p, which lies at offset off, into runs of data and runs of zeros, and
// yields each with true if it is zeros. Runs end at block boundaries or at the end of p.
func Runs(p []byte, off int64) iter.Seq2[[]byte, bool] {
	return func(yield func([]byte, bool) bool) {
		start, zero := 0, false
		for at := 0; at < len(p); {
			end := min(len(p), at+blockSize-int((off+int64(at))%blockSize))
			next := bytes.Equal(p[at:end], zeros[:end-at])
			if next != zero && at > start {
				if !yield(p[start:at], zero) {
					return
				}
				start = at
			}
			zero, at = next, end
		}
		if start < len(p) {
			yield(p[start:], zero)
		}
	}
}

// WriteZeros writes n zero bytes to w, and stops between writes when ctx ends.
func WriteZeros(ctx context.Context, w io.Writer, n int64) error {
	for ; n > 0; n -= int64(len(zeros)) {
		if ctx.Err() != nil {
			return context.Cause(ctx)
		}
		if _, err := w.Write(zeros[:min(n, int64(len(zeros)))]); err != nil {
			return err
		}
	}
	return nil
}
