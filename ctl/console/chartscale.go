package console

import (
	"math"
	"strconv"
	"time"

	"strake/internal/layout"
)

// chartUnit is what a chart measures.
type chartUnit int

const (
	// throughput is in bytes per second, on a linear axis. A column shows the mean of its samples.
	throughput chartUnit = iota
	// latency is in nanoseconds, on a logarithmic axis. A column shows the worst of its samples.
	latency
)

// Text formats a value with about three digits.
func (u chartUnit) Text(v float64) string {
	if u == throughput {
		return layout.ScaledText(v, 1024, "B/s", "KiB/s", "MiB/s", "GiB/s", "TiB/s")
	}
	return layout.ScaledText(v, 1000, "ns", "µs", "ms", "s")
}

// merge combines the samples of one column.
func (u chartUnit) merge(values []float64) float64 {
	var sum, worst, n float64
	for _, v := range values {
		if !math.IsNaN(v) {
			sum, worst, n = sum+v, max(worst, v), n+1
		}
	}
	switch {
	case n == 0:
		return math.NaN()
	case u == latency:
		return worst
	}
	return sum / n
}

// axis is the vertical axis.
type axis struct {
	ticks []float64 // ascending; the first is at the bottom and the last at the top
	log   bool
}

// axis returns an axis with round ticks that covers low to high.
func (u chartUnit) axis(low, high float64) axis {
	if u == throughput {
		step := math.Exp2(math.Ceil(math.Log2(max(high, 4096) / 4)))
		a := axis{ticks: []float64{0, step, 2 * step}}
		for top := 2 * step; top < high; top += step {
			a.ticks = append(a.ticks, top+step)
		}
		return a
	}
	if high <= 0 {
		low, high = float64(100*time.Microsecond), float64(time.Millisecond)
	}
	a := axis{ticks: []float64{math.Pow10(int(math.Log10(max(low, 1))))}, log: true}
	for top := a.ticks[0]; top < high || len(a.ticks) < 3; top *= 10 {
		a.ticks = append(a.ticks, top*10)
	}
	return a
}

// y returns the position of a value, from 0 at the top to 1 at the bottom.
func (a axis) y(v float64) float64 {
	bottom, top := a.ticks[0], a.ticks[len(a.ticks)-1]
	if a.log {
		return 1 - math.Log(max(v, bottom)/bottom)/math.Log(top/bottom)
	}
	return 1 - v/top
}

// timeTicks returns up to four round times between from and to.
func timeTicks(from, to time.Time) (ticks []chartTick) {
	span, step, format := to.Sub(from), 30*time.Second, time.TimeOnly
	for _, minutes := range []time.Duration{1, 2, 5, 10, 15} {
		if span > 3*step {
			step, format = minutes*time.Minute, "15:04"
		}
	}
	for t := from.Truncate(step).Add(step); t.Before(to); t = t.Add(step) {
		if at := float64(t.Sub(from)) / float64(span); at > 0.05 && at < 0.93 { // a label needs room on both sides
			ticks = append(ticks, chartTick{percent(at), t.Format(format)})
		}
	}
	return ticks
}

func percent(fraction float64) string { return strconv.FormatFloat(100*fraction, 'f', 1, 64) + "%" }
