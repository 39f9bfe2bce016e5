package bench

import (
	"time"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
	"strake/internal/vfs"
)

const (
	maxClients = 64
	maxRepeat  = 100
	maxDepth   = 256
)

// Options say what to measure and how.
type Options struct {
	Binary  string // the strake command
	Cases   string // names and patterns, comma-separated, or all
	Seconds float64
	Least   int // minimum operations in a run, summed over all clients, even if Seconds has passed; 0 means one
	Repeat  int
	Clients int
	Size    int64 // bytes of the working set; multiple of 4 MiB
	Seed    uint64
	Cache   string        // Warm or Cold; empty means Warm
	Depth   int           // queue depth of the cases that have none in their name; 0 means each case's default
	Idle    time.Duration // how long the aged volume is left idle before the aged-idle cases

	K, M        int    // 0 means the cell's default
	Chunkds     int    // chunk servers of a throwaway cell
	Metas       int    // metadata servers of a throwaway cell; 0 means one
	Dir         string // where a throwaway cell's data goes; empty means the temporary directory
	Emulate     string // the device shape to emulate; empty means no emulation
	FIFO        bool   // the throwaway cell's chunk servers have no quality of service
	ShardLength int64  // the throwaway cell's maximum shard length in bytes; 0 means the default

	Cell      string // an existing cell; empty means a throwaway one
	Volume    string // a volume in it
	Overwrite bool   // the volume may exist and is overwritten

	Faults   bool   // measure throughput over time while a server is killed
	Profile  string // directory of CPU profiles of the clients; empty means none
	Version  string
	Commit   string // commit of the sources; empty means the one that Go recorded
	Command  string // the shell command line to record in the result
	Progress func(Event)
}

// Event reports the progress of a benchmark.
type Event struct {
	Case    string
	Run, Of int
	Figures *report.Figures // the results of a finished run; nil when the run starts
}

// check rejects invalid options.
func (o Options) check() error {
	const op = "bench"
	switch {
	case o.Seconds <= 0 || o.Repeat < 1 || o.Repeat > maxRepeat:
		return errs.New(errs.InvalidArgument, op, "runs of %g seconds, %d of them: a run takes some time, and there are 1 to %d", o.Seconds, o.Repeat, maxRepeat).WithHint("--seconds 5 --repeat 5")
	case o.Clients < 1 || o.Clients > maxClients:
		return errs.New(errs.InvalidArgument, op, "%d clients", o.Clients).WithHint("1 to %d", maxClients)
	case o.Size < 16*cases.MiB || o.Size%worker.BodyBytes != 0:
		return errs.New(errs.InvalidArgument, op, "a working set of %d bytes", o.Size).WithHint("--size: a multiple of 4MiB, at least 16MiB")
	case o.Depth < 0 || o.Depth > maxDepth:
		return errs.New(errs.InvalidArgument, op, "a queue depth of %d", o.Depth).WithHint("--depth: 1 to %d", maxDepth)
	case o.Idle < 0:
		return errs.New(errs.InvalidArgument, op, "a negative idle time, %v", o.Idle).WithHint("--idle 1m")
	case o.Cell != "" && o.Volume == "":
		return errs.New(errs.InvalidArgument, op, "no volume named in the cell").WithHint("--volume NAME: the bench writes to it")
	}
	if _, err := vfs.ParseShape(o.Emulate); err != nil {
		return err
	}
	return o.checkCache()
}
