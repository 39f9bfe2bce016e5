package benchcmd

import (
	"fmt"
	"io"
	"strings"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"strake/ctl/bench"
	"strake/ctl/bench/cases"
	"strake/ctl/cli"
)

// Defaults of the interference matrix, which measures each victim workload alongside each aggressor.
const (
	// matrixDevices describes emulated devices that are slow enough for two cores to saturate six of them.
	matrixDevices = "read=60MiB,write=60MiB,iops=4000,latency=100us"
	matrixSize    = cli.Size(256 << 20)
	matrixServers = 6
)

func (a *app) benchInterference() *cobra.Command {
	o := bench.Options{Clients: 1, Chunkds: matrixServers}
	bytes := matrixSize
	var pairs string
	victims, aggressors := cases.PairNames()
	c := &cobra.Command{
		Use: "interference", Short: "measure interference between workloads, with and without quality of service", Args: cli.ExactArgs(0),
		Long: `Measure every victim workload alongside every aggressor in a temporary cell, with and without
quality of service. A bare TCP echo alongside the same aggressors is the control. Victims run
at a fixed rate, and latency is measured from each operation's scheduled start.

Victims: ` + strings.Join(victims, ", ") + `. Aggressors: ` + strings.Join(aggressors, ", ") + `.

The crowd is 16 processes that each read 4 MiB at a depth of 32, and needs 4 GiB of memory. It runs only
if --pairs spells its name out. Its victims are inference-32k, inference-64k and inference-2m.`,
		Example: "  strake bench interference --seconds 5\n  strake bench interference --emulate-device= --cache cold\n  strake bench interference --pairs 'inference-*:checkpoint-writes' --repeat 5 -o json\n" +
			"  strake bench interference --pairs '*:training-crowd' --emulate-device= --cache cold --repeat 10",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if err := a.temporaryCellOptions(cmd, &o, bytes); err != nil {
				return err
			}
			o.Progress = a.pairProgress()
			r, err := bench.Interfere(cmd.Context(), o, pairs)
			if err != nil {
				return cli.InvalidAsUsage(err)
			}
			return a.Print(r, func(w io.Writer) { r.Text(w) })
		},
	}
	f := c.Flags()
	f.Float64Var(&o.Seconds, "seconds", 5, "duration of each measurement window")
	f.IntVar(&o.Repeat, "repeat", 1, "runs per pair; results show the median, minimum and maximum")
	f.StringVar(&o.Cache, "cache", bench.Warm, "warm, or cold for servers without a read cache, which needs a disk")
	f.StringVar(&pairs, "pairs", "", "VICTIM:AGGRESSOR patterns, comma-separated (default: all)")
	f.Var(&bytes, "size", "size of the volume that the victims read, written once beforehand")
	f.Uint64Var(&o.Seed, "seed", benchSeed, "random seed for the order of offsets")
	f.StringVar(&o.Emulate, "emulate-device", matrixDevices, "emulated bandwidth, IOPS and latency of each device; empty: no emulation")
	f.StringVar(&o.Dir, "dir", "", "data directory of the temporary cells (default: memory, so that only the emulation limits the devices; otherwise the temporary directory)")
	return c
}

// temporaryCellOptions completes the options of a destructive benchmark, which runs in temporary cells.
func (a *app) temporaryCellOptions(cmd *cobra.Command, o *bench.Options, bytes cli.Size) error {
	if o.Dir == "" && o.Emulate != "" {
		o.Dir = inMemory()
	}
	o.Size, o.Volume = int64(bytes), "bench"
	return a.benchOptions(cmd, o)
}

const (
	memoryDir = "/dev/shm"
	// matrixBytes is how much the matrix may write before its data is removed.
	matrixBytes = 8 << 30
)

// inMemory returns a directory on tmpfs with room for the matrix, or "" if there is none. The real storage
// must not be slower than the devices that it emulates.
func inMemory() string {
	var s unix.Statfs_t
	if err := unix.Statfs(memoryDir, &s); err != nil || s.Type != unix.TMPFS_MAGIC || uint64(s.Bsize)*s.Bavail < matrixBytes {
		return ""
	}
	return memoryDir
}

// pairProgress returns a function that prints each pair's result on stderr. With -o json it prints nothing.
func (a *app) pairProgress() func(bench.Event) {
	if a.JSON() {
		return func(bench.Event) {}
	}
	return func(e bench.Event) {
		if f := e.Figures; f != nil {
			fmt.Fprintf(a.Err, "%-50s p50 %8.0f us  p99 %8.0f us  %6.0f IOPS, aggressor %.1f MiB/s\n", e.Case, f.P50, f.P99, f.IOPS, f.MiBPerS)
		}
	}
}
