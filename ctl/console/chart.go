package console

import (
	"fmt"
	"math"
	"strings"
	"time"
)

// This file lays out time series for drawing as SVG. It computes paths, ticks and labels,
// and writes no markup. A chart has at most [chartColumns] points per line, however many samples
// it is given.

const (
	// chartColumns is the number of intervals that a chart's time is divided into.
	chartColumns = 120
	// size is the width and the height of the square in which paths are drawn.
	size = 1000
)

// chartSeries is a named list of samples. NaN stands for no value, and breaks the line.
type chartSeries struct {
	Name   string
	Color  int
	Values []float64
}

// chart is a laid-out chart. Paths are in a square of 1000 by 1000 units, and all other
// positions are percentages, so it can be stretched to any size.
type chart struct {
	Lines          []chartLine
	XTicks, YTicks []chartTick
	Tips           []chartTip
}

// chartLine is one series.
type chartLine struct {
	Name   string
	Color  int
	Path   string
	Area   string // the outline below Path; empty on a logarithmic axis
	Latest string // the newest sample
}

// chartTick is a label on an axis.
type chartTick struct{ At, Label string }

// chartTip lists the values of one column.
type chartTip struct{ X, Width, Text string }

// newChart lays out series whose i-th values were sampled at times[i]. The times ascend, and lie
// between from and to.
func newChart(unit chartUnit, from, to time.Time, times []time.Time, series []chartSeries) chart {
	ends := columnEnds(times, to.Sub(from)/chartColumns)
	xs := make([]float64, len(ends))
	for i, end := range ends {
		xs[i] = float64(times[end-1].Sub(from)) / float64(to.Sub(from))
	}
	values, vertical := mergeColumns(unit, ends, series)
	c := chart{XTicks: timeTicks(from, to)}
	for _, tick := range vertical.ticks {
		c.YTicks = append(c.YTicks, chartTick{percent(vertical.y(tick)), unit.Text(tick)})
	}
	for i, s := range series {
		line := chartLine{Name: s.Name, Color: s.Color, Latest: "–"}
		line.Path, line.Area = trace(xs, values[i], vertical)
		if n := len(s.Values); n > 0 && !math.IsNaN(s.Values[n-1]) {
			line.Latest = unit.Text(s.Values[n-1])
		}
		c.Lines = append(c.Lines, line)
	}
	for k, end := range ends {
		text := times[end-1].Format(time.TimeOnly)
		for i, s := range series {
			if v := values[i][k]; !math.IsNaN(v) {
				text += "\n" + s.Name + ": " + unit.Text(v)
			}
		}
		left, right := (xs[max(k-1, 0)]+xs[k])/2, (xs[k]+xs[min(k+1, len(xs)-1)])/2
		c.Tips = append(c.Tips, chartTip{percent(left), percent(right - left), text})
	}
	return c
}

// columnEnds returns the index after the last sample of each column that has any. Columns
// are aligned to the clock, so a line keeps its shape as it moves left.
func columnEnds(times []time.Time, width time.Duration) (ends []int) {
	width = width.Truncate(time.Second) + time.Second
	for i, t := range times {
		if i+1 == len(times) || !times[i+1].Truncate(width).Equal(t.Truncate(width)) {
			ends = append(ends, i+1)
		}
	}
	return ends
}

// mergeColumns returns the value of each series in each column, and an axis for all of them.
func mergeColumns(unit chartUnit, ends []int, series []chartSeries) ([][]float64, axis) {
	values, low, high := make([][]float64, len(series)), math.Inf(1), 0.0
	for i, s := range series {
		start := 0
		for _, end := range ends {
			v := unit.merge(s.Values[start:end])
			values[i] = append(values[i], v)
			start = end
			if !math.IsNaN(v) {
				low, high = min(low, v), max(high, v)
			}
		}
	}
	return values, unit.axis(low, high)
}

// trace returns the path through the values, and the area below it.
func trace(xs, values []float64, vertical axis) (path, area string) {
	var line, fill strings.Builder
	for start, end := 0, 0; start < len(values); start = end + 1 {
		var points []string
		for end = start; end < len(values) && !math.IsNaN(values[end]); end++ {
			points = append(points, fmt.Sprintf("%.0f %.0f", size*xs[end], size*vertical.y(values[end])))
		}
		if len(points) == 0 {
			continue
		}
		run := "M" + strings.Join(points, "L")
		line.WriteString(run + "h0")
		if len(points) == 1 {
			line.WriteString("m-10 0h20") // a dot would be hard to see
		}
		if !vertical.log {
			fmt.Fprintf(&fill, "%sV%dH%.0fZ", run, size, size*xs[start])
		}
	}
	return line.String(), fill.String()
}
