package plot

import (
	"fmt"
	"html"
)

// Chart is a line chart whose axes are linear and begin at 0.
type Chart struct {
	Name, Caption string
	XMax          float64
	XUnit         string
	Lines         []Line
	Marks         []Mark
}

// Line is a series of points, each x and y. A line with a name appears in the legend.
type Line struct {
	Name   string
	Points [][2]float64
}

// Mark is a vertical line.
type Mark struct {
	X      float64
	Colour string
}

// SVG draws the chart.
func (c Chart) SVG() string {
	const left, height = 60.0, 240.0
	const bottom = height - 40
	right, top := plotWidth-20, 0.0
	for _, l := range c.Lines {
		for _, p := range l.Points {
			top = max(top, p[1])
		}
		if l.Name != "" {
			right = curveRight
		}
	}
	x, y := scale{0, c.XMax, left, right, false}, scale{0, niceTop(top), bottom, 34, false}
	d := newDrawing(plotWidth, height, c.Name)
	d.text(8, 18, "start", "#000", c.Name+": "+c.Caption)
	for _, v := range y.ticks() {
		d.line(left, y.at(v), right, y.at(v), gridGrey)
		d.text(left-6, y.at(v)+4, "end", inkGrey, figureText(v))
	}
	for _, v := range x.ticks() {
		d.text(x.at(v), bottom+16, "middle", inkGrey, fmt.Sprintf("%.6g %s", v, c.XUnit))
	}
	for i, l := range c.Lines {
		var points [][2]float64
		for _, p := range l.Points {
			points = append(points, [2]float64{x.at(p[0]), y.at(p[1])})
		}
		d.path(points, palette(i), false)
		if l.Name != "" {
			d.legend(i, l.Name, false)
		}
	}
	for _, m := range c.Marks {
		d.line(x.at(m.X), 30, x.at(m.X), bottom, html.EscapeString(m.Colour))
	}
	return d.end()
}
