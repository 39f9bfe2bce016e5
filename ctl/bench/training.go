package bench

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"strake/ctl/bench/host"
	"strake/ctl/bench/train"
	"strake/internal/errs"
)

// InTemporaryCell starts a cell whose caches can be emptied, and calls measure with it.
func InTemporaryCell(ctx context.Context, o Options, measure func(train.Cell) error) error {
	if o.Cell != "" {
		return errs.New(errs.InvalidArgument, "bench", "this benchmark empties the servers' page cache, so it starts a cell of its own").WithHint("leave --cell out")
	}
	if err := o.check(); err != nil {
		return err
	}
	o.Cache = Cold // no read cache in the servers
	t, err := newTarget(ctx, o)
	if err != nil {
		return err
	}
	return errors.Join(measure(train.Cell{Address: t.address, Evict: t.evict, DeviceBytes: t.deviceBytes}), t.close())
}

// evict drops a temporary cell's files from the page cache.
func (t *target) evict() error {
	return filepath.WalkDir(t.dir, func(path string, entry fs.DirEntry, err error) error {
		if err == nil && entry.Type().IsRegular() {
			var f *os.File
			if f, err = os.Open(path); err == nil {
				err = errors.Join(unix.Fadvise(int(f.Fd()), 0, 0, unix.FADV_DONTNEED), f.Close())
			}
		}
		if errors.Is(err, fs.ErrNotExist) { // the servers delete files meanwhile
			return nil
		}
		return errs.As(err, errs.Unavailable, "drop %s from the page cache", path)
	})
}

// deviceBytes returns what the kernel has read from block devices for the chunk servers.
func (t *target) deviceBytes() (sum uint64) {
	for _, pid := range t.meter.PIDs[host.RoleChunkd] {
		if process, err := procfs.NewProc(pid); err == nil {
			counters, _ := process.IO() // zero without I/O accounting
			sum += counters.ReadBytes
		}
	}
	return sum
}
