package profile

import (
	"bytes"
	_ "embed"
	"html/template"

	"strake/ctl/bench/plot"
	"strake/internal/errs"
	"strake/internal/layout"
)

//go:embed page.html
var pageTemplate string

// HTML returns the profile as a page with plots, which needs no other file and has no scripts.
func (p *Profile) HTML() ([]byte, error) {
	var plots []template.HTML
	for _, svg := range []string{p.timePlot(), sizePlot("Read sizes", p.Read), sizePlot("Write sizes", p.Write), p.latencyPlot(), p.cachePlot()} {
		if svg != "" {
			plots = append(plots, template.HTML(svg)) // package plot escapes all text
		}
	}
	var out bytes.Buffer
	t, err := template.New("page").Parse(pageTemplate)
	if err == nil {
		err = t.Execute(&out, map[string]any{"Trace": Printable(p.Trace), "Headline": p.Headline(), "Warnings": p.Warnings, "Advice": p.Recommendation.advice(),
			"Commands": p.Recommendation.Commands, "Table": p.table(), "Facts": p.facts(), "Plots": plots, "Files": p.fileTable()})
	}
	return out.Bytes(), errs.As(err, errs.Internal, "render the page")
}

func (p *Profile) timePlot() string {
	t := p.Timeline
	if t == nil {
		return ""
	}
	steps := func(name string, rates []float64) plot.Line {
		line := plot.Line{Name: name}
		for i, rate := range rates {
			line.Points = append(line.Points, [2]float64{float64(i) * t.StepSeconds, rate}, [2]float64{float64(i+1) * t.StepSeconds, rate})
		}
		return line
	}
	return plot.Chart{Name: "Throughput", Caption: "MiB/s in steps of " + secondsText(t.StepSeconds), XMax: float64(len(t.ReadMiBPerS)) * t.StepSeconds, XUnit: "s",
		Lines: []plot.Line{steps("reads", t.ReadMiBPerS), steps("writes", t.WriteMiBPerS)}}.SVG()
}

func sizePlot(title string, d Direction) string {
	if d.Requests == 0 {
		return ""
	}
	var bars []plot.Bar
	for _, b := range d.Sizes.Histogram {
		bars = append(bars, plot.Bar{Name: "up to " + layout.RoundSizeText(b.UpTo), Value: 100 * ratio(b.Requests, d.Requests)})
	}
	return plot.Bars(title, "% of the requests", bars)
}

func (p *Profile) latencyPlot() string {
	var curves []plot.Curve
	names := []string{"reads", "writes", "flushes", "discards"}
	for i, l := range []*Latency{p.Read.Latency, p.Write.Latency, p.Flush.Latency, p.Discard.Latency} {
		if l != nil {
			curves = append(curves, plot.Curve{Name: names[i], Quantiles: l.Quantiles})
		}
	}
	if len(curves) == 0 {
		return ""
	}
	return plot.Latencies("Latency percentiles", "", curves)
}

func (p *Profile) cachePlot() string {
	curve := p.WorkingSet.Cache
	if len(curve) == 0 {
		return ""
	}
	largest := float64(max(curve[len(curve)-1].Bytes, p.Recommendation.Cache.Bytes))
	unit, unitName := float64(mib), "MiB"
	if largest >= 4*gib {
		unit, unitName = gib, "GiB"
	}
	points := [][2]float64{{0, 0}}
	for _, c := range curve {
		points = append(points, [2]float64{float64(c.Bytes) / unit, 100 * c.HitRatio})
	}
	chart := plot.Chart{Name: "Node cache", Caption: "% of the bytes read that hit, by cache size", XMax: 1.1 * largest / unit, XUnit: unitName}
	chart.Lines = []plot.Line{{Points: append(points, [2]float64{chart.XMax, 100 * p.WorkingSet.RereadShare})}}
	if size := p.Recommendation.Cache.Bytes; size > 0 {
		chart.Caption += "; the green line is the recommended size"
		chart.Marks = []plot.Mark{{X: float64(size) / unit, Colour: "#080"}}
	}
	return chart.SVG()
}
