package profile

import (
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"
)

// maxLatency is the longest time that the histogram records. Longer times are clamped to it.
const maxLatency = time.Hour

// Latency is a distribution of times, in microseconds. Percentiles have three significant digits.
type Latency struct {
	Requests  int64        `json:"requests"`
	Mean      float64      `json:"mean_us"`
	P50       float64      `json:"p50_us"`
	P90       float64      `json:"p90_us"`
	P99       float64      `json:"p99_us"`
	P999      float64      `json:"p999_us"`
	Max       float64      `json:"max_us"`
	Quantiles [][2]float64 `json:"-"` // percent and microseconds, for plots
}

// Histogram accumulates times. The zero value is ready for use.
type Histogram struct {
	counts *hdrhistogram.Histogram // of nanoseconds
	sum    float64
	most   time.Duration
}

// Add counts a time.
func (h *Histogram) Add(d time.Duration) {
	if h.counts == nil {
		h.counts = hdrhistogram.New(1, int64(maxLatency), 3)
	}
	_ = h.counts.RecordValue(int64(min(max(d, 0), maxLatency))) // in range, so it cannot fail
	h.sum, h.most = h.sum+float64(d), max(h.most, d)
}

// Latency returns the distribution, or nil if it is empty.
func (h *Histogram) Latency() *Latency {
	if h.counts == nil {
		return nil
	}
	at := func(percent float64) float64 {
		n := h.counts.TotalCount()
		percent = max(percent, 100/float64(n)) // the library returns 0 below the first value
		return float64(min(h.counts.ValueAtQuantile(percent), int64(h.most))) / 1e3
	}
	l := &Latency{Requests: h.counts.TotalCount(), P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: float64(h.most) / 1e3}
	l.Mean = h.sum / float64(l.Requests) / 1e3
	for _, percent := range []float64{1, 10, 25, 50, 75, 90, 95, 98, 99, 99.5, 99.8, 99.9, 99.95, 99.99} {
		l.Quantiles = append(l.Quantiles, [2]float64{percent, at(percent)})
	}
	return l
}
