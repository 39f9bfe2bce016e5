package report

import (
	"fmt"
	"strings"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/plot"
	"strake/internal/layout"
)

// WriteInterference writes DIR/report.html and DIR/bench.json of a matrix
// and returns the path of the former.
func WriteInterference(dir string, r *Interference) (string, error) {
	var table strings.Builder
	r.Text(&table)
	facts := (&Result{Cell: r.Cell, Machine: r.Machine, Run: r.Run}).facts()
	headline, rows, _ := strings.Cut(table.String(), "\n")
	page, err := render(page{Headline: headline, Remarks: r.Run.Notes, Facts: facts, Sections: r.sections(), Table: rows,
		Again: []string{r.Run.Command, "strake bench report DIR --from bench.json"}})
	if err != nil {
		return "", err
	}
	return writeReport(dir, r, page)
}

// sections returns one section per victim. Each plots the victim's latencies under every aggressor, with and
// without quality of service.
func (r *Interference) sections() (list []section) {
	all, _ := cases.NewMatrix("*:*,*:training-crowd") // These patterns always match.
	for _, v := range append(all.Victims[cases.Alone], cases.Control()) {
		s := section{Title: v.Name, Words: fmt.Sprintf("%s every %.3g ms, counted from when each was due.", layout.CoarseSizeText(float64(v.Block)), 1e3/v.Rate)}
		for _, from := range []struct {
			title string
			pairs []*Pair
		}{{"with quality of service", r.Pairs}, {"without", r.Off}, {"bare TCP, with quality of service", r.Control}} {
			if curves := curvesByAggressor(from.pairs, v.Name); len(curves) > 0 {
				s.Plots = append(s.Plots, plots(plot.Latencies(v.Name+", "+from.title, "alone", curves))...)
			}
		}
		if len(s.Plots) > 0 {
			list = append(list, s)
		}
	}
	return list
}

// curvesByAggressor returns a victim's latencies by aggressor.
func curvesByAggressor(list []*Pair, victim string) (curves []plot.Curve) {
	for _, p := range list {
		if p.Victim == victim {
			curves = append(curves, plot.Curve{Name: p.Aggressor, Quantiles: p.Quantiles, Dashed: p.Aggressor == cases.Alone})
		}
	}
	return curves
}
