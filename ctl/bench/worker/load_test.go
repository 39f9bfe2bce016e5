package worker

import (
	"context"
	"testing"
	"time"

	"strake/ctl/bench/cases"
)

func TestRunDoesNotRepeatOffsetsOfPreviousRun(t *testing.T) {
	j := Job{Size: cases.GiB, Case: cases.Case{Block: 4 * cases.KiB, Depth: 1, Random: true, Cold: true}}
	l, err := newLoadIn(t.Context(), j, nil)
	if err != nil {
		t.Fatal(err)
	}
	first, _ := l.slot(nil, 0).nextRange()
	if second, _ := l.slot(nil, 0).nextRange(); second == first {
		t.Errorf("both runs begin at %d", first)
	}
}

// TestOpenLoopMeasuresLatencyFromScheduledStart makes the first operation outlast the whole run. The other
// operations are missed, but their waits must still appear in the latencies.
func TestOpenLoopMeasuresLatencyFromScheduledStart(t *testing.T) {
	r := NewRecorder(0.05)
	r.Start()
	calls := 0
	err := newSchedule(r.begin, 0.05, 200, 0).each(t.Context(), r, func(_ context.Context, due time.Time) error {
		calls++
		for time.Since(r.begin) < 60*time.Millisecond {
		}
		r.Add(due, 4096)
		return nil
	})
	got, err2 := r.Measurement()
	if err != nil || err2 != nil {
		t.Fatal(err, err2)
	}
	h, err := got.Histogram()
	if err != nil {
		t.Fatal(err)
	}
	if calls != 1 || got.Ops != 1 || got.Unserved != 9 || h.TotalCount() != 10 {
		t.Errorf("%d calls, %d operations, %d unserved, %d latencies; want 1, 1, 9, 10", calls, got.Ops, got.Unserved, h.TotalCount())
	}
	if p50 := time.Duration(h.ValueAtPercentile(50)); p50 < 30*time.Millisecond {
		t.Errorf("p50 %v: operations that were due 40 ms ago count for less", p50)
	}
}

// TestClosedLoopRunsOneOperationAfterDeadline starts a run whose time is already up.
func TestClosedLoopRunsOneOperationAfterDeadline(t *testing.T) {
	r := NewRecorder(0.05)
	r.Start()
	calls := 0
	operate := func(context.Context, time.Time) error { calls++; return nil }
	if err := newSchedule(r.begin, 0, 0, 0).each(t.Context(), r, operate); err != nil || calls != 1 {
		t.Errorf("%d calls, %v, want one", calls, err)
	}
}

// TestClosedLoopRunsMinimumOperations checks the minimum, which exists because a cost per operation means
// little when it is computed from few operations.
func TestClosedLoopRunsMinimumOperations(t *testing.T) {
	r := NewRecorder(0.05)
	r.Start()
	calls := 0
	operate := func(context.Context, time.Time) error { calls++; return nil }
	if err := newSchedule(r.begin, 0, 0, 32).each(t.Context(), r, operate); err != nil || calls != 32 {
		t.Errorf("%d calls, %v, want 32", calls, err)
	}
}
