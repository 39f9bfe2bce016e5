package report

import (
	"strings"
	"testing"

	"strake/ctl/bench/cases"
)

// TestEveryCaseThatRanHasItsLatencies: in one plot, beside its ceiling.
func TestEveryCaseThatRanHasItsLatencies(t *testing.T) {
	r := &Result{}
	for _, name := range cases.Names() {
		r.Cases = append(r.Cases, Outcome{Name: name, Quantiles: [][2]float64{{50, 10}, {100, 20}}})
	}
	drawn := strings.Join(r.latencyPlots(), "")
	for _, c := range cases.Healthy() {
		for _, prefix := range []string{"", cases.DegradedPrefix, cases.LimpingPrefix} {
			if n := strings.Count(drawn, ">"+prefix+c.Name+"<"); n != 1 {
				t.Errorf("%s%s is drawn %d times", prefix, c.Name, n)
			}
		}
	}
}
