package dataset

import (
	"archive/tar"
	"context"
	"io"
	"iter"

	"strake/internal/errs"
)

// scanWindow is how much of a tar is read at once when its headers are listed.
const scanWindow = 1 << 20

// member is a member of a stored tar.
type member struct {
	*tar.Header
	offset int64 // where its data starts
}

// members yields the members in the first end bytes of src. An error ends the sequence.
func members(ctx context.Context, src Source, end int64) iter.Seq2[member, error] {
	return func(yield func(member, error) bool) {
		w := &window{read: func(p []byte, offset int64) error { return readAt(ctx, src, p, offset) }, end: end}
		section := io.NewSectionReader(w, 0, end)
		for r := tar.NewReader(section); ; {
			h, err := r.Next()
			offset, _ := section.Seek(0, io.SeekCurrent)
			switch {
			case w.err != nil:
				err = w.err
			case err == io.EOF:
				return
			case err != nil:
				err = errs.New(errs.Corrupt, "", "the tar is corrupt before offset %d: %v", offset, err)
			}
			if !yield(member{h, offset}, err) || err != nil {
				return
			}
		}
	}
}

// window is an io.ReaderAt that serves small reads from one large one.
type window struct {
	read   func(p []byte, offset int64) error
	end    int64
	offset int64
	buf    []byte
	err    error // the error of the last read
}

func (w *window) ReadAt(p []byte, offset int64) (int, error) {
	if offset < w.offset || offset+int64(len(p)) > w.offset+int64(len(w.buf)) {
		n := int(min(int64(max(scanWindow, len(p))), w.end-offset))
		if cap(w.buf) < n {
			w.buf = make([]byte, n)
		}
		w.offset, w.buf = offset, w.buf[:n]
		w.err = w.read(w.buf, offset)
		if w.err != nil {
			w.buf = w.buf[:0]
			return 0, w.err
		}
	}
	return copy(p, w.buf[offset-w.offset:]), nil
}
