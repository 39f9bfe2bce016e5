package report

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/ctl/bench/cases"
)

func TestSummaryHasMedianLeastAndGreatest(t *testing.T) {
	median, least, greatest := Summarize([]Figures{{MiBPerS: 3, P50: 10}, {MiBPerS: 1, P50: 30}, {MiBPerS: 2, P50: 20}})
	if median.MiBPerS != 2 || median.P50 != 20 || least.MiBPerS != 1 || least.P50 != 10 || greatest.MiBPerS != 3 || greatest.P50 != 30 {
		t.Errorf("median %+v least %+v greatest %+v", median, least, greatest)
	}
	if median, _, _ := Summarize([]Figures{{Ops: 1}, {Ops: 2}}); median.Ops != 1.5 {
		t.Errorf("median of 1 and 2 is %g", median.Ops)
	}
}

// TestRatiosComeFromTheSameRun: two runs of different speed on a noisy machine.
func TestRatiosComeFromTheSameRun(t *testing.T) {
	r := &Interference{}
	for run, slow := range []float64{1, 10} {
		for _, off := range []bool{false, true} {
			rate, p99 := 40.0, 150.0
			if off {
				rate, p99 = 50, 900
			}
			r.Add(&Pair{Victim: "v", Aggressor: cases.Alone, PairFigures: PairFigures{P99: 100 * slow}}, off, false, run)
			r.Add(&Pair{Victim: "v", Aggressor: "a", PairFigures: PairFigures{P99: p99 * slow, AggressorRate: rate / slow, Cores: 0.5}}, off, false, run)
		}
	}
	r.Finish()
	on, off := findPair(r.Pairs, "v", "a"), findPair(r.Off, "v", "a")
	if on.P99Ratio != 1.5 || off.P99Ratio != 9 || on.Throughput != 0.8 || off.Throughput != 1 {
		t.Errorf("p99 ratios %g and %g, throughput %g and %g; want 1.5, 9, 0.8, 1", on.P99Ratio, off.P99Ratio, on.Throughput, off.Throughput)
	}
	if on.CPURatio != 1.25 || off.CPURatio != 1 {
		t.Errorf("CPU per byte %g and %g; want 1.25 for the same cores at 0.8 of the rate, and 1", on.CPURatio, off.CPURatio)
	}
	if on.Min == nil || on.Min.P99 != 150 || on.Max.P99 != 1500 {
		t.Errorf("least %+v, greatest %+v", on.Min, on.Max)
	}
	if idle := findPair(r.Pairs, "v", cases.Alone); idle.P99Ratio != 1 || idle.Throughput != 1 {
		t.Errorf("alone: %+v", idle.PairFigures)
	}
}

// TestAMatrixKeepsTheContractAndDraws: every name that is frozen stands in the
// JSON, and the report needs nothing else.
func TestAMatrixKeepsTheContractAndDraws(t *testing.T) {
	r := &Interference{}
	for _, v := range append(cases.Victims(), cases.Control()) {
		for _, a := range cases.Aggressors() {
			r.Add(&Pair{Victim: v.Name, Aggressor: a, PairFigures: PairFigures{P50: 1, P99: 2, P999: 3, IOPS: 4, AggressorRate: 5},
				Quantiles: [][2]float64{{50, 1}, {99, 2}}}, false, v.Name == cases.Control().Name, 0)
		}
	}
	r.Add(&Pair{Victim: "training-1m-qd8", Aggressor: cases.Alone, Quantiles: [][2]float64{{50, 1}}}, true, false, 0)
	r.Finish()
	dir := t.TempDir()
	path, err := WriteInterference(dir, r)
	if err != nil {
		t.Fatal(err)
	}
	page, _ := os.ReadFile(path)
	if n := strings.Count(string(page), "<svg"); n != 5 {
		t.Errorf("%d drawings, want one for each victim and one without quality of service", n)
	}
	raw, _ := os.ReadFile(filepath.Join(dir, "bench.json"))
	var got map[string][]map[string]any
	_ = json.Unmarshal(raw, &got) // the other objects are of other kinds
	for _, list := range []string{"pairs", "pairs_qos_off", "control"} {
		if len(got[list]) == 0 {
			t.Fatalf("no %s", list)
		}
		for _, key := range []string{"victim", "aggressor", "victim_p50_us", "victim_p99_us", "victim_p999_us", "victim_iops", "victim_p99_ratio",
			"aggressor_mib_per_s", "aggressor_throughput_ratio"} {
			if _, ok := got[list][0][key]; !ok {
				t.Errorf("%s has no %s", list, key)
			}
		}
	}
}
