package bench

import (
	"testing"
	"time"

	"strake/ctl/bench/cases"
	"strake/ctl/bench/report"
	"strake/ctl/bench/worker"
)

// TestPercentilesAreInMicroseconds records 1 to 1000 us and reads them back
// through the report of a worker.
func TestPercentilesAreInMicroseconds(t *testing.T) {
	r := worker.NewRecorder(1)
	r.Start()
	for i := 1; i <= 1000; i++ {
		r.Add(time.Now().Add(-time.Duration(i)*time.Microsecond), 4096)
	}
	one, err := r.Measurement()
	if err != nil {
		t.Fatal(err)
	}
	s, err := newSample([]*worker.Measurement{&one, &one})
	if err != nil {
		t.Fatal(err)
	}
	if s.Ops != 2000 || s.Bytes != 2000*4096 {
		t.Errorf("two workers of 1000 operations give %g operations, %g bytes", s.Ops, s.Bytes)
	}
	// Recording itself takes a moment, which adds to each.
	for name, c := range map[string]struct{ got, want float64 }{"p50": {s.P50, 500}, "p90": {s.P90, 900}, "p99": {s.P99, 990}} {
		if c.got < c.want*0.99 || c.got > c.want*1.5+1000 {
			t.Errorf("%s is %g us, want about %g", name, c.got, c.want)
		}
	}
	if s.Worst < 1000 || s.P999 > s.Worst {
		t.Errorf("p99.9 %g, worst %g us", s.P999, s.Worst)
	}
}

func TestRatesOfClientsAddUp(t *testing.T) {
	tallies := []*worker.Measurement{{Bytes: 100 * cases.MiB, Ops: 100, Seconds: 1}, {Bytes: 300 * cases.MiB, Ops: 300, Seconds: 1}}
	for _, x := range tallies {
		empty, err := worker.NewRecorder(1).Measurement()
		if err != nil {
			t.Fatal(err)
		}
		x.Hist = empty.Hist
	}
	s, err := newSample(tallies)
	if err != nil {
		t.Fatal(err)
	}
	if s.MiBPerS != 400 || s.IOPS != 400 || s.SlowestToMean != 0.5 {
		t.Errorf("%g MiB/s, %g IOPS, slowest to mean %g; want 400, 400, 0.5", s.MiBPerS, s.IOPS, s.SlowestToMean)
	}
}

func TestProcessorTimeIsPerGiBAndPerOperation(t *testing.T) {
	s := &sample{Figures: report.Figures{Bytes: 2 * cases.GiB, Ops: 1000}}
	s.processors(map[string]float64{RoleClient: 1, RoleChunkd: 2, RoleMeta: 1})
	if s.CPUPerGiB != 2 || s.CPUPerOp != 4000 || s.ClientCPU != 1000 || s.ChunkdCPU != 2000 || s.MetaCPU != 1000 {
		t.Errorf("4 s for 2 GiB and 1000 operations: %+v", s.Figures)
	}
}

// TestAResultNamesTheCommitThatTheBuildTold: Go records none with -buildvcs=false.
func TestAResultNamesTheCommitThatTheBuildTold(t *testing.T) {
	b := bench{Options: Options{Commit: "1ee6d57", Clients: 1}}
	if got := b.runInfo().Commit; got != "1ee6d57" {
		t.Errorf("commit %q", got)
	}
}

// TestThroughputOverTimeHasEachStep: six steps are 0.6 s, though 0.6/0.1 is less than 6.
func TestThroughputOverTimeHasEachStep(t *testing.T) {
	s := &sample{timeline: make([]int64, 100)}
	for _, steps := range []int{1, 3, 6, 7, 12, 99} {
		if got := len(s.rates(float64(steps) * 0.1)); got != steps {
			t.Errorf("%d steps have %d rates", steps, got)
		}
	}
}
