package plot

import "fmt"

// Bar is one row of a bar chart: a value, and optionally the upper bound that it is compared with.
type Bar struct {
	Name           string
	Value, Ceiling float64 // a Ceiling of 0 means none
	Low, High      float64 // minimum and maximum of the runs; equal for a single run
	Series         int     // bars of one series share a colour
}

const (
	barRow    = 30.0
	barLeft   = 210.0
	barRight  = plotWidth - 130
	barBottom = 34.0
)

// Bars draws rows of bars, each beside its ceiling.
func Bars(title, unit string, rows []Bar) string {
	top := 0.0
	for _, r := range rows {
		top = max(top, r.Value, r.Ceiling, r.High)
	}
	height := 34 + barRow*float64(len(rows)) + barBottom
	d := newDrawing(plotWidth, height, title)
	x := scale{0, niceTop(top), barLeft, barRight, false}
	d.text(8, 18, "start", "#000", title+", "+unit)
	for _, v := range x.ticks() {
		d.line(x.at(v), 28, x.at(v), height-barBottom, gridGrey)
		d.text(x.at(v), height-barBottom+16, "middle", inkGrey, figureText(v))
	}
	for i, r := range rows {
		y := 32 + barRow*float64(i)
		d.text(barLeft-8, y+16, "end", "#000", r.Name)
		label := figureText(r.Value)
		if r.Ceiling > 0 {
			d.add(`<rect x="%.1f" y="%.1f" width="%.1f" height="8" fill="%s"/>`, barLeft, y+14, x.at(r.Ceiling)-barLeft, ceilingGrey)
			label += fmt.Sprintf(" of %s", figureText(r.Ceiling))
		}
		d.add(`<rect x="%.1f" y="%.1f" width="%.1f" height="12" fill="%s"/>`, barLeft, y+2, x.at(r.Value)-barLeft, palette(r.Series))
		if r.High > r.Low {
			d.line(x.at(r.Low), y+8, x.at(r.High), y+8, "#000")
		}
		d.text(max(x.at(r.Value), x.at(r.Ceiling), x.at(r.High))+6, y+16, "start", inkGrey, label)
	}
	return d.end()
}
