package multinode

import (
	"math"
	"reflect"
	"slices"
	"testing"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/worker"
)

// oneSecond returns the tally of a node whose operations all had 1 MiB and the same latency.
func oneSecond(t *testing.T, ops int64, latency, late time.Duration) tally {
	h := worker.NewHistogram()
	if err := h.RecordValues(int64(latency), ops); err != nil {
		t.Fatal(err)
	}
	encoded, err := h.Encode(hdrhistogram.V2CompressedEncodingCookieBase)
	if err != nil {
		t.Fatal(err)
	}
	return tally{worker.Measurement{Bytes: ops * cases.MiB, Ops: ops, Seconds: 1, Hist: string(encoded)}, late, late + time.Second}
}

func TestTotalsMergeHistogramsAndCountALateStart(t *testing.T) {
	f, err := figuresOf([]Node{{Host: "fast"}, {Rank: 1, Host: "slow"}},
		[]tally{oneSecond(t, 980, time.Millisecond, 0), oneSecond(t, 20, 50*time.Millisecond, 250*time.Millisecond)})
	if err != nil || f.MiBPerS != 800 || f.StartSpread != 250 || f.Slowest.Host != "slow" || f.SlowestToMean != 0.04 {
		t.Errorf("got %+v and %v", f, err)
	}
	if math.Abs(f.P90-1000) > 1 || math.Abs(f.P99-50_000) > 50 {
		t.Errorf("p90 is %v and p99 %v, want 1000 and 50000", f.P90, f.P99)
	}
}

func TestTheReportShowsTheMedianRun(t *testing.T) {
	var r Report
	r.add(cases.Case{}, []Figures{{Rates: Rates{MiBPerS: 3}}, {Rates: Rates{MiBPerS: 1}}, {Rates: Rates{MiBPerS: 2}}})
	if got := r.Cases[0]; got.MiBPerS != 2 || !slices.Equal(got.Runs, []float64{3, 1, 2}) {
		t.Errorf("got %+v", got)
	}
}

func TestNodesCompareEverySetting(t *testing.T) {
	if got, want := len(Settings{}.words()), reflect.TypeFor[Settings]().NumField(); got != want {
		t.Errorf("%d of %d settings are compared", got, want)
	}
}
