package bench

import (
	"cmp"
	"os"

	"golang.org/x/sys/unix"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/internal/errs"
)

// The values of Options.Cache.
const (
	Warm = "warm" // the working set is read once beforehand, and the servers may cache it
	Cold = "cold" // every read must reach the disk
)

const (
	// minFromDisk is the share of a cold case's bytes that the kernel must have read from a
	// block device. The rest allows for read-ahead that started before the measurement.
	minFromDisk = 0.9
)

// checkCache refuses a cache mode that the benchmark cannot provide.
func (o Options) checkCache() error {
	switch {
	case o.Cache == "" || o.Cache == Warm:
		return nil
	case o.Cache != Cold:
		return errs.New(errs.InvalidArgument, "bench", "unknown cache mode %q", o.Cache).WithHint("use --cache cold or --cache warm")
	case o.Cell != "":
		return errs.New(errs.InvalidArgument, "bench", "--cache cold cannot empty the caches of a running cell").
			WithHint("leave --cell out, or use a --size that is much larger than the servers' memory")
	case InMemory(o.Dir):
		return errs.New(errs.InvalidArgument, "bench", "--cache cold needs a disk, and %s is in memory", cmp.Or(o.Dir, os.TempDir())).
			WithHint("pass --dir with a directory on the disk to measure")
	}
	return nil
}

// InMemory reports whether dir, or the temporary directory if it is empty, is on tmpfs.
func InMemory(dir string) bool {
	var s unix.Statfs_t
	return unix.Statfs(cmp.Or(dir, os.TempDir()), &s) == nil && s.Type == unix.TMPFS_MAGIC
}

// cold reports whether the case's reads must reach the disk.
func (b *bench) cold(c cases.Case) bool { return b.Cache == Cold && !c.Write }

// evictIfCold empties the page cache before a cold case. This affects only the servers' indexes. Their data
// bypasses the page cache, and their own read cache is off.
func (b *bench) evictIfCold(c cases.Case) error {
	if !b.cold(c) {
		return nil
	}
	return b.target.evict()
}

// verifyCold fails a cold case whose bytes came from a cache. The hotstart case is exempt, because all its
// clients read the same blocks on purpose.
func (b *bench) verifyCold(c cases.Case, f report.Figures) error {
	if !b.cold(c) || c.Name == cases.Hotstart || f.FromDisk >= minFromDisk {
		return nil
	}
	return errs.New(errs.Unavailable, "verify cold reads", "only %.0f%% of the bytes came from a block device", 100*f.FromDisk).
		WithHint("use a larger --size, a --dir on a local disk, or --cache warm")
}
