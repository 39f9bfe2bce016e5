package bench

import (
	"context"
	"errors"
	"io/fs"
	"os"
	"path/filepath"

	"github.com/prometheus/procfs"
	"golang.org/x/sys/unix"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/train"
	"strake/ctl/bench/worker"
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
	launcher := worker.NewLauncher(o.Binary)
	defer launcher.Close()
	b := &bench{Options: Options{Size: inferenceSet, Seed: 1, Cache: Cold, Progress: func(Event) {}}, target: t, launcher: launcher, filled: map[string]bool{}}
	return errors.Join(measure(train.Cell{Address: t.address, Evict: t.evict, DeviceBytes: t.deviceBytes, Inference: b.inference}), t.close())
}

// inferenceSet is the size of the volume that the inference client reads.
const inferenceSet = 128 * cases.MiB

// inference implements train.Cell.Inference with the first load of cases.Victims: 4 KiB random reads in the
// inference class.
func (b *bench) inference(ctx context.Context) (func(done <-chan struct{}) (float64, error), error) {
	volume, err := b.readVolume(ctx)
	if err != nil {
		return nil, err
	}
	victim, err := b.startVictim(ctx, cases.Victims()[0], volume)
	if err != nil {
		return nil, err
	}
	return func(done <-chan struct{}) (float64, error) {
		defer victim.Stop()
		var windows []*worker.Measurement
		for running := true; running; {
			r, err := victim.Do(ctx, worker.Request{Do: worker.DoRun, Seconds: 1})
			if err != nil {
				return 0, err
			}
			windows = append(windows, r.Tally)
			select {
			case <-done:
				running = false
			default:
			}
		}
		s, err := newSample(windows)
		if err != nil {
			return 0, err
		}
		return s.P99, nil
	}, nil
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
	for _, pid := range t.meter.PIDs[RoleChunkd] {
		if process, err := procfs.NewProc(pid); err == nil {
			counters, _ := process.IO() // zero without I/O accounting
			sum += counters.ReadBytes
		}
	}
	return sum
}
