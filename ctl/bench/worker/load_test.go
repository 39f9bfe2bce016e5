package worker

import (
	"context"
	"testing"
	"time"

	"strake/ctl/bench/cases"
)

func TestARunDoesNotRepeatThePlacesOfTheLastOne(t *testing.T) {
	j := Job{Size: cases.GiB, Case: cases.Case{Block: 4 * cases.KiB, Depth: 1, Random: true, Cold: true}}
	l, err := newLoadIn(t.Context(), j, nil, nil)
	if err != nil {
		t.Fatal(err)
	}
	first, _ := l.slot(nil, 0).place()
	if second, _ := l.slot(nil, 0).place(); second == first {
		t.Errorf("both runs begin at %d", first)
	}
}

// TestALateOperationCountsFromWhenItWasDue: the first operation takes longer than
// the whole window, so that the others are missed and their waits are in the
// latencies all the same.
func TestALateOperationCountsFromWhenItWasDue(t *testing.T) {
	r := NewRecorder(0.05)
	r.Start()
	calls := 0
	err := newStarts(r.begin, 0.05, 200, 0).each(t.Context(), r, func(_ context.Context, due time.Time) error {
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

// TestAClosedLoopMakesOneOperationHoweverLate: the time was over before it began.
func TestAClosedLoopMakesOneOperationHoweverLate(t *testing.T) {
	r := NewRecorder(0.05)
	r.Start()
	calls := 0
	operate := func(context.Context, time.Time) error { calls++; return nil }
	if err := newStarts(r.begin, 0, 0, 0).each(t.Context(), r, operate); err != nil || calls != 1 {
		t.Errorf("%d calls, %v, want one", calls, err)
	}
}

// TestARunHasItsLeastOperations: a cost per operation says little of few of them.
func TestARunHasItsLeastOperations(t *testing.T) {
	r := NewRecorder(0.05)
	r.Start()
	calls := 0
	operate := func(context.Context, time.Time) error { calls++; return nil }
	if err := newStarts(r.begin, 0, 0, 32).each(t.Context(), r, operate); err != nil || calls != 32 {
		t.Errorf("%d calls, %v, want 32", calls, err)
	}
}
