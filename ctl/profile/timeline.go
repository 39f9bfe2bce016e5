package profile

import (
	"slices"
	"time"

	"strake/ctl/profile/iotrace"
)

const (
	maxBins   = 1 << 17 // beyond it, ten bins merge into one
	maxPoints = 400     // the most points in a Timeline

	// A burst is a run of windows above the mean rate that peaks at burstFactor times the mean
	// and has at least minBurstRequests requests.
	burstFactor      = 1.5
	minBurstRequests = 8
)

// Timeline is the throughput over time. A request counts when it starts.
type Timeline struct {
	WindowSeconds float64   `json:"window_seconds"` // the window in which peaks and bursts are measured
	IdleShare     float64   `json:"idle_share"`     // the share of the windows without reads or writes
	StepSeconds   float64   `json:"step_seconds"`   // between the points below
	ReadMiBPerS   []float64 `json:"read_mib_per_s"`
	WriteMiBPerS  []float64 `json:"write_mib_per_s"`
}

// Bursts describes the periods in which the rate is well above its mean.
type Bursts struct {
	Count         int     `json:"count"`
	MeanBytes     int64   `json:"mean_bytes"`
	MeanSeconds   float64 `json:"mean_seconds"`
	PeriodSeconds float64 `json:"period_seconds"` // the median from one start to the next; 0 for one burst
	Share         float64 `json:"share_of_bytes"`
}

// timeline counts reads and writes in bins of equal width.
type timeline struct {
	width time.Duration
	bins  []bin
}

type bin [iotrace.OpWrite + 1]load

type load struct{ requests, bytes int64 }

func (l *load) add(o load) { l.requests, l.bytes = l.requests+o.requests, l.bytes+o.bytes }

func (t *timeline) add(r iotrace.Record) {
	t.extend(r.Start)
	t.bins[r.Start/t.width][r.Op].add(load{1, r.Length})
}

// extend adds bins up to a time.
func (t *timeline) extend(to time.Duration) {
	for t.width = max(t.width, time.Millisecond); to/t.width >= maxBins; {
		*t = t.merged(10)
	}
	if missing := int(to/t.width) + 1 - len(t.bins); missing > 0 {
		t.bins = append(t.bins, make([]bin, missing)...)
	}
}

func (t timeline) merged(n int) timeline {
	to := timeline{t.width * time.Duration(n), make([]bin, (len(t.bins)+n-1)/n)}
	for i, b := range t.bins {
		for op, l := range b {
			to.bins[i/n][op].add(l)
		}
	}
	return to
}

// windows returns bins of a second, or shorter ones if that would give fewer than 20.
func (t timeline) windows(duration time.Duration) timeline {
	for t.extend(duration - 1); t.width < time.Second && len(t.bins) >= 200; {
		t = t.merged(10)
	}
	return t
}

func (t timeline) result() *Timeline {
	idle := 0
	for _, b := range t.bins {
		if b == (bin{}) {
			idle++
		}
	}
	n := (len(t.bins) + maxPoints - 1) / maxPoints
	points := t.merged(n)
	r := &Timeline{WindowSeconds: t.width.Seconds(), IdleShare: ratio(idle, len(t.bins)), StepSeconds: points.width.Seconds()}
	for _, b := range points.bins {
		r.ReadMiBPerS = append(r.ReadMiBPerS, ratio(b[iotrace.OpRead].bytes, r.StepSeconds)/mib)
		r.WriteMiBPerS = append(r.WriteMiBPerS, ratio(b[iotrace.OpWrite].bytes, r.StepSeconds)/mib)
	}
	return r
}

// peak returns the bytes per second in the busiest window.
func (t timeline) peak(op iotrace.Op) float64 {
	var most int64
	for _, b := range t.bins {
		most = max(most, b[op].bytes)
	}
	return ratio(most, t.width.Seconds())
}

// busyRate returns the 95th percentile of a cost per second, over the windows that have requests.
func (t timeline) busyRate(cost func(read, write load) float64) float64 {
	var costs []float64
	for _, b := range t.bins {
		if b != (bin{}) {
			costs = append(costs, cost(b[iotrace.OpRead], b[iotrace.OpWrite]))
		}
	}
	if len(costs) == 0 {
		return 0
	}
	slices.Sort(costs)
	return costs[(len(costs)*95+99)/100-1] / t.width.Seconds()
}

func (t timeline) bursts(op iotrace.Op) *Bursts {
	var all, inBursts load
	for _, b := range t.bins {
		all.add(b[op])
	}
	mean := ratio(all.bytes, len(t.bins))
	var starts []int
	windows := 0
	for i := 0; i < len(t.bins); i++ {
		start, run, top := i, load{}, int64(0)
		for ; i < len(t.bins) && float64(t.bins[i][op].bytes) > mean; i++ {
			run.add(t.bins[i][op])
			top = max(top, t.bins[i][op].bytes)
		}
		if float64(top) >= burstFactor*mean && run.requests >= minBurstRequests {
			starts, windows = append(starts, start), windows+i-start
			inBursts.add(run)
		}
	}
	n := len(starts)
	if n == 0 {
		return nil
	}
	return &Bursts{Count: n, MeanBytes: inBursts.bytes / int64(n), MeanSeconds: ratio(windows, n) * t.width.Seconds(),
		PeriodSeconds: (time.Duration(medianGap(starts)) * t.width).Seconds(), Share: ratio(inBursts.bytes, all.bytes)}
}

func medianGap(starts []int) int {
	gaps := []int{}
	for i := 1; i < len(starts); i++ {
		gaps = append(gaps, starts[i]-starts[i-1])
	}
	if len(gaps) == 0 {
		return 0
	}
	slices.Sort(gaps)
	return gaps[len(gaps)/2]
}
