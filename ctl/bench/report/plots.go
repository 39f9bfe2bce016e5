package report

import (
	"strings"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/plot"
)

// overTime draws throughput over time with the moment of the fault.
func overTime(f Fault) string {
	var line plot.Line
	for i, v := range f.MiBPerS {
		line.Points = append(line.Points, [2]float64{(float64(i) + 0.5) * float64(f.StepMs) / 1e3, v})
	}
	chart := plot.Chart{
		Name: f.Name, Caption: "MiB/s over time; the chunk server killed at the red line is started again at the green one",
		XMax: max(float64(len(f.MiBPerS))*float64(f.StepMs)/1e3, 0.1), XUnit: "s",
		Lines: []plot.Line{line}, Marks: []plot.Mark{{X: f.KilledAt, Colour: "#d00"}},
	}
	if f.RestartedAt > 0 {
		chart.Marks = append(chart.Marks, plot.Mark{X: f.RestartedAt, Colour: "#080"})
	}
	return chart.SVG()
}

// rowsOf returns the bars of the cases that want selects.
func (r *Result) rowsOf(want func(Outcome) bool, value func(*Figures) float64, withCeiling bool) (rows []plot.Bar) {
	for _, c := range r.Cases {
		if strings.HasPrefix(c.Name, cases.CeilingPrefix) || !want(c) {
			continue
		}
		b := plot.Bar{Name: c.Name, Value: value(&c.Figures)}
		if c.Min != nil && c.Max != nil {
			b.Low, b.High = value(c.Min), value(c.Max)
		}
		if o := r.find(c.CeilingCase); o != nil && withCeiling {
			b.Ceiling = value(&o.Figures)
		}
		rows = append(rows, b)
	}
	return rows
}

func (r *Result) find(name string) *Outcome {
	for i := range r.Cases {
		if r.Cases[i].Name == name {
			return &r.Cases[i]
		}
	}
	return nil
}

// latencyPlot is a plot that compares the latency distributions of a few cases.
type latencyPlot struct {
	title string
	cases []string // names of healthy cases; their degraded and limping variants are plotted too
}

// latencyPlots returns plots that cover every case once. Each has few enough cases that the colours are
// distinguishable.
func latencyPlots() []latencyPlot {
	return []latencyPlot{
		{"4 KiB reads", []string{"randread-4k-qd1", "randread-4k-qd32"}},
		{"128 KiB reads", []string{"seqread-128k-qd1", "randread-128k"}},
		{"Sequential reads", []string{"seqread-1m", "seqread-4m"}},
		{"Shuffled reads, and many clients that start", []string{"shuffle", cases.Hotstart}},
		{"4 KiB writes, each flushed", []string{"randwrite-4k-qd1", "randwrite-4k-qd32"}},
		{"4 KiB writes", []string{"randwrite-4k-qd1-noflush", "randwrite-4k-qd32-noflush"}},
		{"Sequential writes", []string{"seqwrite-4m"}},
	}
}

// latencyPlots draws the plots that have at least one case in the result.
func (r *Result) latencyPlots() (list []string) {
	for _, p := range latencyPlots() {
		var names []string
		for _, name := range p.cases {
			names = append(names, name, cases.DegradedPrefix+name, cases.LimpingPrefix+name)
		}
		list = append(list, curvesIf(p.title, r.curvesOf(names...)))
	}
	return list
}

// curvesOf returns the latency distributions of the named cases and, once each, those of their ceilings.
func (r *Result) curvesOf(names ...string) (curves []plot.Curve) {
	shown := map[string]bool{}
	for _, name := range names {
		c := r.find(name)
		if c == nil {
			continue
		}
		curves = append(curves, plot.Curve{Name: c.Name, Quantiles: c.Quantiles})
		if o := r.find(c.CeilingCase); o != nil && !shown[o.Name] {
			shown[o.Name] = true
			curves = append(curves, plot.Curve{Name: o.Name, Quantiles: o.Quantiles, Dashed: true})
		}
	}
	return curves
}
