package worker

import (
	"context"
	"errors"
	"io/fs"
	"strconv"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/errs"
	"strake/internal/vfs"
)

// readDisk measures the ceiling that the disk sets for a read case: direct reads of the same
// size, depth and order from one file as large as the working set. The file stays in dir for
// the next run.
func readDisk(ctx context.Context, dir string, j Job) (*Measurement, error) {
	f, err := ceilingFile(ctx, dir, j.Size)
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "write a file for the disk's ceiling")
	}
	defer f.Close()
	l := &load{job: j, content: newContent()}
	l.allocate()
	r := NewRecorder(j.Seconds)
	r.Start()
	group, ctx := errgroup.WithContext(ctx)
	due := newStarts(r.begin, j.Seconds, 0, 0)
	for n := range j.Case.Depth {
		s := l.slot(r, n)
		group.Go(func() error {
			return due.each(ctx, r, func(ctx context.Context, _ time.Time) error {
				off, p := s.place()
				began := time.Now()
				_, err := f.ReadDirect(p, off)
				r.Add(began, len(p))
				return errors.Join(err, ctx.Err())
			})
		})
	}
	if err := group.Wait(); err != nil {
		return nil, errs.As(err, errs.Unavailable, "read the disk for a ceiling")
	}
	t, err := r.Measurement()
	return &t, err
}

// ceilingFile opens the file of that size in dir, and writes it first if it does not exist.
func ceilingFile(ctx context.Context, dir string, size int64) (vfs.File, error) {
	fsys, err := vfs.NewOS(dir)
	if err != nil {
		return nil, err
	}
	name := "disk-read-" + strconv.FormatInt(size, 10)
	f, err := fsys.Create(name)
	if errors.Is(err, fs.ErrExist) {
		return fsys.Open(name)
	}
	if err != nil {
		return nil, err
	}
	p, data := vfs.AlignedBytes(BodyBytes), newContent()
	data.fill(p, 0, 1)
	for off := int64(0); off < size && err == nil; off += BodyBytes {
		data.stamp(p, off, 1)
		_, err = f.WriteDirect(p, off, false)
		err = errors.Join(err, ctx.Err())
	}
	if err = errors.Join(err, f.Sync()); err != nil {
		return nil, errors.Join(err, f.Close())
	}
	return f, nil
}
