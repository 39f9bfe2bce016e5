package sim

import (
	"testing"

	linear "strake/e2e/history"
	"strake/e2e/sim/workload"
	"strake/meta/state"
)

// A turn opens a volume by its name, which a rollback gives to another volume meanwhile.
func TestATurnMayOpenWhatARollbackMade(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	s := bench.newSim(Options{Seed: 1})
	defer s.close()
	s.build()
	s.Linear = &linear.Log{}
	over := false
	s.clients[0].Launch(func(x *workload.Script) {
		for _, name := range workload.Names[:workload.Clone] {
			if err := x.Client.Cell.CreateSnapshot(name, "s"); err != nil {
				t.Errorf("create snapshot of %s: %v", name, err)
			}
		}
		for i, name := range workload.Names[:workload.Clone] { // these are proposed before the turn's lease
			s.meta.submit(state.RollbackVolume{ID: state.CommandID(10 + i), Volume: state.VolumeRef{Name: name}, Snapshot: "s"}, func(r state.Result) {
				if r.Err != nil {
					t.Errorf("roll %s back: %v", name, r.Err)
				}
			})
		}
		x.Compete()
		over = true
	})
	s.Run(timeLimit, func() bool { return over })
	opened := 0
	for _, h := range s.Volumes[workload.Clone:] {
		opened += len(h.Writers)
	}
	if s.Err != nil || !over || opened != 1 {
		t.Fatalf("the turn is over: %v, it opened %d volumes that a rollback made: %v", over, opened, s.Err)
	}
}
