package report

import (
	"fmt"
	"io"
	"slices"

	"strake/ctl/bench/cases"
)

// Interference is the result of the interference matrix. The JSON names and their meanings are stable, but
// new ones may be added.
type Interference struct {
	Cell    CellInfo `json:"cell"`
	Machine Machine  `json:"machine"`
	Run     RunInfo  `json:"run"`
	Pairs   []*Pair  `json:"pairs"`
	Off     []*Pair  `json:"pairs_qos_off"`
	Control []*Pair  `json:"control"` // the raw TCP echo, measured with quality of service on
}

// Pair is the result of one victim (a load whose latency is measured) running with one aggressor (a
// competing load). Its metrics are the medians of the runs.
type Pair struct {
	Victim    string `json:"victim"`
	Aggressor string `json:"aggressor"`
	PairFigures
	Min *PairFigures `json:"min,omitempty"`
	Max *PairFigures `json:"max,omitempty"`
	// Quantiles are [percent, microseconds] pairs from the run with the median p99.
	Quantiles [][2]float64 `json:"quantiles_us"`

	runs      []PairFigures
	quantiles [][][2]float64
}

// PairFigures are the metrics of one run of a pair.
type PairFigures struct {
	P50           float64 `json:"victim_p50_us"`
	P99           float64 `json:"victim_p99_us"`
	P999          float64 `json:"victim_p999_us"`
	IOPS          float64 `json:"victim_iops"`
	P99Ratio      float64 `json:"victim_p99_ratio"` // relative to the same victim alone, in the same run
	AggressorRate float64 `json:"aggressor_mib_per_s"`
	Throughput    float64 `json:"aggressor_throughput_ratio"` // relative to the same pair without quality of service; 1 when there is no aggressor
	P50Ratio      float64 `json:"victim_p50_ratio"`
	Unserved      float64 `json:"victim_unserved"` // scheduled operations that did not start within the window
	Cores         float64 `json:"cores"`           // cores kept busy by the cell and its clients
	// CPURatio is the CPU time per byte of the aggressor, relative to the same pair without
	// quality of service; 0 when there is no aggressor.
	CPURatio float64 `json:"cpu_per_byte_ratio"`
}

// fields returns pointers to all metrics, in a fixed order.
func (f *PairFigures) fields() []*float64 {
	return []*float64{&f.P50, &f.P99, &f.P999, &f.IOPS, &f.P99Ratio, &f.AggressorRate, &f.Throughput, &f.P50Ratio, &f.Unserved, &f.Cores, &f.CPURatio}
}

// list returns the list that holds pairs of the given kind.
func (r *Interference) list(off, echo bool) *[]*Pair {
	switch {
	case echo:
		return &r.Control
	case off:
		return &r.Off
	}
	return &r.Pairs
}

// Add records one run of a pair. The run of its victim alone must have been added first.
func (r *Interference) Add(p *Pair, off, echo bool, run int) {
	into := r.list(off, echo)
	base := &p.PairFigures
	if found := findPair(*into, p.Victim, cases.Alone); found != nil && run < len(found.runs) {
		base = &found.runs[run]
	}
	p.P99Ratio, p.P50Ratio = Ratio(p.P99, base.P99), Ratio(p.P50, base.P50)
	have := findPair(*into, p.Victim, p.Aggressor)
	if have == nil {
		have = &Pair{Victim: p.Victim, Aggressor: p.Aggressor}
		*into = append(*into, have)
	}
	have.runs, have.quantiles = append(have.runs, p.PairFigures), append(have.quantiles, p.Quantiles)
}

func findPair(list []*Pair, victim, aggressor string) *Pair {
	for _, p := range list {
		if p.Victim == victim && p.Aggressor == aggressor {
			return p
		}
	}
	return nil
}

// Finish compares the results of the two cells and computes the medians.
func (r *Interference) Finish() {
	for _, p := range slices.Concat(r.Pairs, r.Off, r.Control) {
		off := findPair(r.Off, p.Victim, p.Aggressor)
		for n := range p.runs {
			p.runs[n].Throughput = 1
			if off != nil && n < len(off.runs) && off.runs[n].AggressorRate > 0 {
				p.runs[n].Throughput = Ratio(p.runs[n].AggressorRate, off.runs[n].AggressorRate)
				p.runs[n].CPURatio = Ratio(Ratio(p.runs[n].Cores, off.runs[n].Cores), p.runs[n].Throughput)
			}
		}
		p.summarize()
	}
}

// summarize computes the medians of the runs.
func (p *Pair) summarize() {
	var least, greatest PairFigures
	p.PairFigures, least, greatest = Summarize(p.runs)
	if len(p.runs) > 1 {
		p.Min, p.Max = &least, &greatest
	}
	best := 0
	for n := range p.runs {
		if Distance(p.runs[n].P99, p.P99) < Distance(p.runs[best].P99, p.P99) {
			best = n
		}
	}
	p.Quantiles = p.quantiles[best]
}

// Text writes the matrix in human-readable form.
func (r *Interference) Text(w io.Writer) {
	fmt.Fprintf(w, "%d+%d on %d chunk servers, devices %s; %d cores, %.2f used by other processes; %g s per window, %d runs\n",
		r.Cell.K, r.Cell.M, r.Cell.ChunkServers, devicesText(r.Cell.Emulated), r.Machine.Cores, r.Machine.OtherCoresBusy, r.Run.Seconds, r.Run.Repeat)
	for _, t := range []struct {
		title string
		list  []*Pair
	}{{"with quality of service", r.Pairs}, {"without quality of service", r.Off}, {"control: a bare TCP echo under the same loads", r.Control}} {
		fmt.Fprintf(w, "\n%s\n", t.title)
		var rows [][]string
		for _, p := range t.list {
			rows = append(rows, []string{p.Victim, p.Aggressor, micros(p.P50), micros(p.P99), micros(p.P999), fmt.Sprintf("%.0f", p.IOPS),
				fmt.Sprintf("%.2f", p.P99Ratio), fmt.Sprintf("%.0f", p.Unserved), fmt.Sprintf("%.1f", p.AggressorRate), fmt.Sprintf("%.2f", p.Throughput), fmt.Sprintf("%.2f", p.Cores), ratioText(p.CPURatio)})
		}
		columns(w, "VICTIM,AGGRESSOR,p50 us,p99 us,p99.9 us,IOPS,p99 VS ALONE,NOT STARTED,AGGRESSOR MiB/s,VS QOS OFF,CORES,CPU/BYTE VS QOS OFF", rows)
	}
}

// devicesText describes the devices that were measured.
func devicesText(shape string) string {
	if shape == "" {
		return "not emulated"
	}
	return shape
}
