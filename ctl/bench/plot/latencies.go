package plot

import (
	"fmt"
	"math"
)

// Curve is one latency distribution.
type Curve struct {
	Name      string
	Quantiles [][2]float64 // percent, microseconds
	Dashed    bool
}

const (
	curveLeft   = 60.0
	curveRight  = plotWidth - 230
	curveHeight = 340.0
	curveBottom = curveHeight - 44
	// lastNines is the top of the vertical axis: 99.99 %.
	lastNines = 4.0
)

// nines returns the vertical position of a percentile: 1 for 90, 2 for 99, 3 for 99.9.
func nines(percent float64) float64 {
	if percent >= 100 {
		return lastNines
	}
	return min(lastNines, -math.Log10(1-percent/100))
}

// Latencies draws distributions: latency to the right on a logarithmic axis,
// percentiles upwards so that each nine has the same height. dashed says what dashed curves are.
func Latencies(title, dashed string, curves []Curve) string {
	low, high := math.Inf(1), 0.0
	for _, c := range curves {
		for _, q := range c.Quantiles {
			low, high = min(low, max(q[1], 1)), max(high, q[1])
		}
	}
	if len(curves) == 0 || high == 0 {
		low, high = 1, 10
	}
	x := scale{math.Pow(10, math.Floor(math.Log10(low))), math.Pow(10, math.Ceil(math.Log10(max(high, low*1.01)))), curveLeft, curveRight, true}
	y := scale{0, lastNines, curveBottom, 34, false}
	d := newDrawing(plotWidth, curveHeight, title)
	d.text(8, 18, "start", "#000", title)
	for _, v := range x.ticks() {
		d.line(x.at(v), 34, x.at(v), curveBottom, gridGrey)
		d.text(x.at(v), curveBottom+16, "middle", inkGrey, durationText(v))
	}
	for _, p := range []float64{50, 90, 99, 99.9, 99.99} {
		d.line(curveLeft, y.at(nines(p)), curveRight, y.at(nines(p)), gridGrey)
		d.text(curveLeft-6, y.at(nines(p))+4, "end", inkGrey, fmt.Sprintf("%g %%", p))
	}
	caption := "latency"
	if dashed != "" {
		caption += "; dashed: " + dashed
	}
	d.text((curveLeft+curveRight)/2, curveHeight-8, "middle", inkGrey, caption)
	for i, c := range curves {
		var points [][2]float64
		for _, q := range c.Quantiles {
			points = append(points, [2]float64{x.at(max(q[1], 1)), y.at(nines(q[0]))})
		}
		d.path(points, palette(i), c.Dashed)
		d.legend(i, c.Name, c.Dashed)
	}
	return d.end()
}

func (d *drawing) legend(i int, name string, dashed bool) {
	y := 44 + 18*float64(i)
	d.path([][2]float64{{curveRight + 12, y}, {curveRight + 34, y}}, palette(i), dashed)
	d.text(curveRight+40, y+4, "start", "#000", name)
}

// durationText formats microseconds in human-readable form.
func durationText(us float64) string {
	switch {
	case us >= 1e6:
		return fmt.Sprintf("%g s", us/1e6)
	case us >= 1e3:
		return fmt.Sprintf("%g ms", us/1e3)
	}
	return fmt.Sprintf("%g us", us)
}
