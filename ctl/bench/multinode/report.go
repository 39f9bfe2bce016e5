package multinode

import (
	"cmp"
	"slices"
	"time"

	"strake/ctl/bench/cases"
)

// Report is the result of a benchmark. Its JSON uses the same field names as `strake bench` where the
// meaning is the same.
type Report struct {
	Cell  Cell      `json:"cell"`
	Hosts int       `json:"hosts"`
	Nodes []Node    `json:"nodes"`
	Run   RunInfo   `json:"run"`
	Cases []Outcome `json:"cases"`
}

// RunInfo says how the benchmark was started.
type RunInfo struct {
	Command  string    `json:"command"`
	Launcher string    `json:"launcher,omitempty"`
	At       time.Time `json:"at"`
	Settings
}

// Outcome is the result of a case. Its metrics all come from the run with the median total throughput, so
// that they add up.
type Outcome struct {
	Name       string `json:"name"`
	BlockBytes int64  `json:"block_bytes"`
	QueueDepth int    `json:"queue_depth"` // per client
	Clients    int    `json:"clients"`     // total over all nodes
	Figures
	// Runs has the total throughput of each run, in order.
	Runs []float64 `json:"runs_mib_per_s"`
}

func (r *Report) add(c cases.Case, runs []Figures) {
	o := Outcome{Name: c.Name, BlockBytes: c.Block, QueueDepth: c.Depth, Clients: r.Run.Clients * len(r.Nodes)}
	for _, run := range runs {
		o.Runs = append(o.Runs, run.MiBPerS)
	}
	slices.SortFunc(runs, func(a, b Figures) int { return cmp.Compare(a.MiBPerS, b.MiBPerS) })
	o.Figures = runs[(len(runs)-1)/2]
	r.Cases = append(r.Cases, o)
}
