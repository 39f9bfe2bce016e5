package sim

import (
	"testing"

	"strake/client/simclient"
	linear "strake/e2e/history"
	"strake/meta/state"
)

// A turn opens a volume by its name, which a rollback gives to another volume meanwhile.
func TestATurnMayOpenWhatARollbackMade(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	s := bench.newSim(Options{Seed: 1})
	defer s.close()
	s.build()
	s.linear = &linear.Log{}
	p := s.clients[0]
	p.up, p.c = true, s.newClient(&p.process, simclient.Options{Owner: "client", MemoryCap: memoryCap})
	x, over := &script{p: p, s: s}, false
	p.c.Go(func(f *simclient.Fiber) {
		x.f = f
		for _, name := range lines[:cloneLine] {
			if err := p.c.CreateSnapshot(f, name, "s"); err != nil {
				t.Errorf("create snapshot of %s: %v", name, err)
			}
		}
		if err := p.c.Open(f); err != nil {
			t.Errorf("open a session: %v", err)
		}
		for i, name := range lines[:cloneLine] { // these are proposed before the turn's lease
			s.meta.submit(state.RollbackVolume{ID: state.CommandID(10 + i), Volume: state.VolumeRef{Name: name}, Snapshot: "s"}, func(r state.Result) {
				if r.Err != nil {
					t.Errorf("roll %s back: %v", name, r.Err)
				}
			})
		}
		over = x.turn()
	})
	s.run(timeLimit, func() bool { return over })
	opened := 0
	for _, h := range s.volumes[cloneLine:] {
		opened += len(h.writers)
	}
	if s.err != nil || !over || opened != 1 {
		t.Fatalf("the turn is over: %v, it opened %d volumes that a rollback made: %v", over, opened, s.err)
	}
}
