package report

import (
	"fmt"
	"io"

	"strake/internal/layout"
)

// Rebuilt is the result of rebuilding the shards of a lost server.
type Rebuilt struct {
	Cell    CellInfo `json:"cell"`
	Machine Machine  `json:"machine"`
	Run     RunInfo  `json:"run"`
	RebuildFigures
	Min RebuildFigures `json:"min"`
	Max RebuildFigures `json:"max"`
}

// RebuildFigures are measured from the removal of the server until no shard is lost.
type RebuildFigures struct {
	Bytes   float64 `json:"rebuilt_bytes"`
	Seconds float64 `json:"seconds"`
	MiBPerS float64 `json:"mib_per_s"`
	// OfBound is the ratio of the rate to its upper bound, which is the surviving servers' bandwidth / (k+1):
	// rebuilding a byte reads k bytes and writes one. It is 0 unless the devices are emulated with a rate.
	OfBound   float64 `json:"ratio_to_bound,omitempty"`
	CPUPerGiB float64 `json:"cpu_s_per_gib"` // of all servers
	// Healthy, Degraded and During are p99 latencies of 4 KiB reads in the inference class, in microseconds:
	// with all servers up, with one server lost, and during the rebuild. They are 0 for a rebuild without a
	// reader.
	Healthy  float64 `json:"healthy_p99_us"`
	Degraded float64 `json:"degraded_p99_us"`
	During   float64 `json:"rebuilding_p99_us"`
	Others   float64 `json:"other_cores_busy"`
}

// fields returns pointers to all metrics, in a fixed order.
func (f *RebuildFigures) fields() []*float64 {
	return []*float64{&f.Bytes, &f.Seconds, &f.MiBPerS, &f.OfBound, &f.CPUPerGiB, &f.Healthy, &f.Degraded, &f.During, &f.Others}
}

// Text writes the result in human-readable form.
func (r *Rebuilt) Text(w io.Writer) {
	fmt.Fprintf(w, "one of %d chunk servers is lost at %d+%d; %d cores, %.2f of them kept busy by others\n\n",
		r.Cell.ChunkServers, r.Cell.K, r.Cell.M, r.Machine.Cores, r.Others)
	row := func(name string, f RebuildFigures) []string {
		measured := func(figure float64, text string) string {
			if figure == 0 {
				return "-"
			}
			return text
		}
		cells := []string{name, layout.CoarseSizeText(f.Bytes), fmt.Sprintf("%.1f", f.Seconds), fmt.Sprintf("%.1f", f.MiBPerS),
			measured(f.OfBound, fmt.Sprintf("%.2f", f.OfBound)), fmt.Sprintf("%.2f", f.CPUPerGiB)}
		for _, p99 := range []float64{f.Healthy, f.Degraded, f.During} {
			cells = append(cells, measured(p99, micros(p99)))
		}
		return cells
	}
	rows := [][]string{row("median", r.RebuildFigures)}
	if r.Min != r.Max {
		rows = append(rows, row("least", r.Min), row("greatest", r.Max))
	}
	columns(w, "RUNS,REBUILT,SECONDS,MiB/s,OF BOUND,CPU s/GiB,READ p99 us,DEGRADED p99,REBUILDING p99", rows)
}
