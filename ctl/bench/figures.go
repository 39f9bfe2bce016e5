package bench

import (
	"github.com/HdrHistogram/hdrhistogram-go"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
)

// percents returns the percentiles that a result records of a latency distribution.
func percents() []float64 {
	return []float64{1, 5, 10, 25, 50, 75, 90, 95, 99, 99.5, 99.9, 99.95, 99.99, 100}
}

// sample holds the measurements of one run of a case.
type sample struct {
	report.Figures
	quantiles [][2]float64
	timeline  []int64 // bytes in each TimelineStep
}

// newSample aggregates the measurements of the workers of one run.
func newSample(tallies []*worker.Measurement) (*sample, error) {
	s := &sample{}
	all := worker.NewHistogram()
	var copied, calls, allocations, requests, extra, extraBytes uint64
	var slowest, rates float64
	for i, t := range tallies {
		h, err := t.Histogram()
		if err != nil {
			return nil, err
		}
		all.Merge(h)
		s.Bytes += float64(t.Bytes)
		s.Ops += float64(t.Ops)
		s.Seconds = max(s.Seconds, t.Seconds)
		s.Verified += float64(t.Verified)
		s.DegradedReads += float64(t.DegradedReads)
		s.HedgedReads += float64(t.HedgedReads)
		copied, calls, allocations = copied+t.Copied, calls+t.SystemCalls, allocations+t.Allocations
		requests, extra, extraBytes = requests+t.Requests, extra+t.ExtraRequests, extraBytes+t.ExtraBytes
		rate := report.Ratio(float64(t.Bytes), t.Seconds)
		rates += rate
		if i == 0 || rate < slowest {
			slowest = rate
		}
		s.addTimeline(t.Timeline)
	}
	s.MiBPerS, s.IOPS = report.Ratio(s.Bytes/cases.MiB, s.Seconds), report.Ratio(s.Ops, s.Seconds)
	s.SlowestToMean = report.Ratio(slowest, rates/float64(len(tallies)))
	s.Copied, s.SystemCalls, s.Allocations = report.Ratio(float64(copied), s.Bytes), report.Ratio(float64(calls), s.Ops), report.Ratio(float64(allocations), s.Ops)
	s.ExtraRequests, s.ExtraBytes = report.Ratio(float64(extra), float64(requests-extra)), report.Ratio(float64(extraBytes), s.Bytes)
	s.latencies(all)
	return s, nil
}

func (s *sample) addTimeline(steps []int64) {
	for i, n := range steps {
		if i == len(s.timeline) {
			s.timeline = append(s.timeline, 0)
		}
		s.timeline[i] += n
	}
}

// latencies sets the percentiles from a histogram of nanoseconds.
func (s *sample) latencies(h *hdrhistogram.Histogram) {
	at := func(percent float64) float64 { return float64(h.ValueAtPercentile(percent)) / 1e3 }
	s.P50, s.P90, s.P99, s.P999, s.Worst = at(50), at(90), at(99), at(99.9), float64(h.Max())/1e3
	for _, p := range percents() {
		s.quantiles = append(s.quantiles, [2]float64{p, report.Rounded(at(p))})
	}
}

// processors sets the CPU metrics from the seconds used by each role.
func (s *sample) processors(seconds map[string]float64) {
	total := seconds[RoleClient] + seconds[RoleChunkd] + seconds[RoleMeta]
	s.CPUPerGiB = report.Ratio(total, s.Bytes/cases.GiB)
	s.CPUPerOp = report.Ratio(total*1e6, s.Ops)
	s.ClientCPU = report.Ratio(seconds[RoleClient]*1e6, s.Ops)
	s.ChunkdCPU = report.Ratio(seconds[RoleChunkd]*1e6, s.Ops)
	s.MetaCPU = report.Ratio(seconds[RoleMeta]*1e6, s.Ops)
}

// servers sets the metrics that come from the chunk servers' counters.
func (s *sample) servers(c cases.Case, begun, ended served) {
	s.Device = report.Ratio(float64(ended.read-begun.read), s.Bytes)
	if c.Write {
		s.Device = report.Ratio(float64(ended.written-begun.written), s.Bytes)
	}
	s.ChunkdAllocs, s.ChunkdCalls = report.Ratio(float64(ended.allocations-begun.allocations), s.Ops), report.Ratio(float64(ended.calls-begun.calls), s.Ops)
	s.ChunkdCopied = report.Ratio(float64(ended.copied-begun.copied), s.Bytes)
}

// memory sets the memory metrics from the peaks of each role, in MiB.
func (s *sample) memory(sum, largest map[string]float64) {
	s.PeakMemory = sum[RoleClient] + sum[RoleChunkd] + sum[RoleMeta]
	s.ClientMemory, s.ChunkdMemory = largest[RoleClient], largest[RoleChunkd]
}

// series is all runs of one case.
type series struct {
	outcome report.Outcome
	samples []*sample
}

// finish returns the outcome of all runs.
func (s *series) finish(repeat int) report.Outcome {
	runs := make([]report.Figures, 0, len(s.samples))
	for _, one := range s.samples {
		runs = append(runs, one.Figures)
	}
	out := s.outcome
	var least, greatest report.Figures
	out.Figures, least, greatest = report.Summarize(runs)
	if repeat > 1 {
		out.Min, out.Max = &least, &greatest
	}
	best := s.samples[0]
	for _, one := range s.samples {
		if report.Distance(one.P50, out.P50) < report.Distance(best.P50, out.P50) {
			best = one
		}
	}
	out.Quantiles = best.quantiles
	return out
}
