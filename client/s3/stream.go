package s3

import (
	"context"
	"io"

	"strake/client/internal/pipeline"
	"strake/internal/errs"
)

// A stream reads streamDepth ranges of streamRange bytes at once.
const (
	streamRange = 4 << 20
	streamDepth = 16
)

// ReadAt fills p from the version of an object that List or Stat described. It fails with
// ErrConflict if the object has been replaced or removed since.
func (b *Bucket) ReadAt(ctx context.Context, o Object, p []byte, off int64) error {
	if len(p) == 0 {
		return nil
	}
	err := b.get(ctx, o, off, int64(len(p)), func(r io.Reader) error {
		if _, err := io.ReadFull(r, p); err != nil {
			return errs.New(errs.Corrupt, "read "+b.URL(o.Key), "the object is truncated: it should have %d bytes", o.Size)
		}
		return nil
	})
	if IsMissing(err) {
		return errs.New(errs.Conflict, "read "+b.URL(o.Key), "the object has been removed").WithHint("run the command again")
	}
	return err
}

// Stream reads an object from off to its end, with several ranges in flight. Errors are those
// of ReadAt.
func (b *Bucket) Stream(ctx context.Context, o Object, off int64) io.ReadCloser {
	r, w := io.Pipe()
	go func() {
		w.CloseWithError(pipeline.Run(ctx, streamDepth, int(min(streamRange, o.Size)), func(p *pipeline.Pipeline) (err error) {
			for at := off; err == nil && at < o.Size; at += streamRange {
				n := min(streamRange, o.Size-at)
				err = p.Go(func(ctx context.Context, buf []byte) error { return b.ReadAt(ctx, o, buf[:n], at) },
					func(buf []byte) error { _, err := w.Write(buf[:n]); return err })
			}
			return err
		}))
	}()
	return r
}
