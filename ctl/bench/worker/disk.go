package worker

import (
	"context"
	"os"
	"strconv"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/ctl/bench/cases"
	"strake/internal/errs"
	"strake/internal/vfs"
)

// diskFileBytes is the length of each file. Writes wrap around when they reach it.
const diskFileBytes = 128 * cases.MiB

// writeDisk writes to temporary files under dir for the given time, and removes them afterwards. The measured
// time includes syncing the files.
func writeDisk(ctx context.Context, dir string, k, m int, seconds float64) (t *Measurement, err error) {
	tmp, err := os.MkdirTemp(dir, "disk-write-")
	if err != nil {
		return nil, errs.As(err, errs.Unavailable, "make a directory for a ceiling")
	}
	defer func() {
		if removeErr := os.RemoveAll(tmp); err == nil && removeErr != nil {
			err = errs.As(removeErr, errs.Unavailable, "remove a ceiling's files")
		}
	}()
	fsys, err := vfs.NewOS(tmp)
	if err != nil {
		return nil, err
	}
	r := NewRecorder(seconds)
	r.Start()
	w := &diskWriter{recorder: r, end: r.begin.Add(time.Duration(seconds * float64(time.Second))), k: k, n: k + m}
	group, ctx := errgroup.WithContext(ctx)
	for i := range k + m {
		group.Go(func() error { return w.file(ctx, fsys, strconv.Itoa(i)) })
	}
	if err := group.Wait(); err != nil {
		return nil, errs.As(err, errs.Unavailable, "write to disk for a ceiling")
	}
	r.last = time.Now()
	one, err := r.Measurement()
	return &one, err
}

// diskWriter counts the units that the goroutines of writeDisk write.
type diskWriter struct {
	recorder *recorder
	end      time.Time
	k, n     int

	mu   sync.Mutex
	done int // guarded by mu: units written
}

// file writes to one file until w.end, then syncs it. It writes at least one unit.
func (w *diskWriter) file(ctx context.Context, fsys vfs.FS, name string) error {
	f, err := fsys.Create(name)
	if err != nil {
		return err
	}
	defer f.Close()
	p := vfs.AlignedBytes(cases.MiB)
	newContent().fill(p, 0, 1)
	for at, first := int64(0), true; (first || time.Now().Before(w.end)) && ctx.Err() == nil; at, first = (at+cases.MiB)%diskFileBytes, false {
		began := time.Now()
		if _, err := f.WriteDirect(p, at, false); err != nil {
			return err
		}
		w.count(began)
	}
	return f.Sync()
}

// count records a written unit. Of every n consecutive units, k count as data.
func (w *diskWriter) count(began time.Time) {
	w.mu.Lock()
	w.done++
	data := w.done%w.n < w.k
	w.mu.Unlock()
	if data {
		w.recorder.Add(began, cases.MiB)
	}
}
