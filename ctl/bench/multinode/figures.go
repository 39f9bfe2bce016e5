package multinode

import (
	"cmp"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
	"strake/internal/errs"
)

// tally is what one node did in one run.
type tally struct {
	Sum worker.Measurement
	// Late and Ended are the node's start and end times. They are measured from a moment before any node began.
	Late, Ended time.Duration
}

// Rates describe the I/O of one node or of all.
type Rates struct {
	Bytes         int64   `json:"bytes"`
	Ops           int64   `json:"ops"`
	Seconds       float64 `json:"seconds"`
	MiBPerS       float64 `json:"mib_per_s"`
	IOPS          float64 `json:"iops"`
	P50           float64 `json:"p50_us"`
	P90           float64 `json:"p90_us"`
	P99           float64 `json:"p99_us"`
	P999          float64 `json:"p999_us"`
	Worst         float64 `json:"max_us"`
	DegradedReads uint64  `json:"degraded_reads"`
	HedgedReads   uint64  `json:"hedged_reads"`
}

// NodeRates are the rates of one node.
type NodeRates struct {
	Node
	Rates
}

// Figures describe one run of a case.
type Figures struct {
	Rates
	// StartSpread is an upper bound on the time between the starts of the first and the last node.
	StartSpread   float64     `json:"start_spread_ms"`
	Slowest       NodeRates   `json:"slowest_node"`
	SlowestToMean float64     `json:"slowest_to_mean"`
	Nodes         []NodeRates `json:"nodes"`
}

// figuresOf merges the tallies of the nodes.
func figuresOf(nodes []Node, tallies []tally) (f Figures, err error) {
	var parts []worker.Measurement
	var late, ended time.Duration
	var mean float64
	for rank, t := range tallies {
		rates, err := ratesOf(t.Sum)
		if err != nil {
			return f, err
		}
		f.Nodes = append(f.Nodes, NodeRates{nodes[rank], rates})
		parts = append(parts, t.Sum)
		late, ended = max(late, t.Late), max(ended, t.Ended)
		mean += rates.MiBPerS / float64(len(tallies))
	}
	f.StartSpread = report.Rounded(late.Seconds() * 1e3)
	f.Slowest = slices.MinFunc(f.Nodes, func(a, b NodeRates) int { return cmp.Compare(a.MiBPerS, b.MiBPerS) })
	f.SlowestToMean = report.Rounded(report.Ratio(f.Slowest.MiBPerS, mean))
	total, err := sum(parts)
	if err != nil {
		return f, err
	}
	total.Seconds = ended.Seconds()
	f.Rates, err = ratesOf(total)
	return f, err
}

// sum adds up simultaneous measurements. It fills only the fields that Rates needs.
func sum(parts []worker.Measurement) (total worker.Measurement, _ error) {
	latencies := worker.NewHistogram()
	for _, m := range parts {
		h, err := m.Histogram()
		if err != nil {
			return total, err
		}
		latencies.Merge(h)
		total.Bytes += m.Bytes
		total.Ops += m.Ops
		total.DegradedReads += m.DegradedReads
		total.HedgedReads += m.HedgedReads
		total.Seconds = max(total.Seconds, m.Seconds)
	}
	encoded, err := latencies.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
	total.Hist = string(encoded)
	return total, errs.As(err, errs.Internal, "encode latencies")
}

func ratesOf(m worker.Measurement) (Rates, error) {
	h, err := m.Histogram()
	if err != nil {
		return Rates{}, err
	}
	micros := func(percent float64) float64 { return report.Rounded(float64(h.ValueAtPercentile(percent)) / 1e3) }
	perSecond := func(n float64) float64 { return report.Rounded(report.Ratio(n, m.Seconds)) }
	return Rates{
		Bytes: m.Bytes, Ops: m.Ops, Seconds: report.Rounded(m.Seconds),
		MiBPerS: perSecond(float64(m.Bytes) / cases.MiB), IOPS: perSecond(float64(m.Ops)),
		P50: micros(50), P90: micros(90), P99: micros(99), P999: micros(99.9), Worst: micros(100),
		DegradedReads: m.DegradedReads, HedgedReads: m.HedgedReads,
	}, nil
}
