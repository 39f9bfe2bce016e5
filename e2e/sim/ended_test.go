package sim

import (
	"testing"

	"strake/client/simclient"
	"strake/e2e/sim/workload"
	"strake/internal/layout"
	"strake/meta/state"
)

// asUser runs a client in a cell without faults, to its end.
func (s *Sim) asUser(t *testing.T, work func(x *workload.Script)) {
	t.Helper()
	over := false
	s.addClient(s.clients[0].Node, simclient.Options{Owner: "client"}).Launch(func(x *workload.Script) {
		work(x)
		over = true
	})
	s.Run(s.Now+settleLimit, func() bool { return over })
	if s.Err != nil || !over {
		t.Fatalf("the client is done: %v; %v", over, s.Err)
	}
}

// writeSome opens a volume, writes to it, and closes it.
func (s *Sim) writeSome(x *workload.Script, name string) {
	x.CheckVolume(s.Named(name))
}

// A client that stood still may read a removed snapshot before it learns that its
// session, which alone kept the snapshot, is over.
func TestARemovedSnapshotMayGoWithItsReadersSession(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	s := bench.newSim(Options{Seed: 1})
	defer s.close()
	s.build()
	s.asUser(t, func(x *workload.Script) {
		s.writeSome(x, workload.Names[0])
		if err := x.Client.Cell.CreateSnapshot(workload.Names[0], "s"); err != nil {
			t.Errorf("create the snapshot: %v", err)
		}
		v, err := x.Client.Cell.OpenSnapshot(workload.Names[0], "s")
		if err != nil {
			t.Errorf("open the snapshot: %v", err)
			return
		}
		if err := x.Client.Cell.RemoveVolume(workload.Names[0]); err != nil {
			t.Errorf("remove the volume: %v", err)
		}
		all := layout.BlockCount(s.Blocks)
		x.Sleep(quietPeriod, quietPeriod)
		s.ReadSnapshot(v, 0, all)
		if err := s.Err; err != nil || s.Snapshots[v.Snapshot()].Gone {
			t.Errorf("the snapshot has a reader: %v", err)
		}
		s.meta.submit(state.ExpireSession{Session: v.Session()}, func(r state.Result) {
			if r.Err != nil {
				t.Errorf("end the session: %v", r.Err)
			}
		})
		x.Sleep(quietPeriod, quietPeriod)
		if err := v.Read(make([]byte, all.Bytes()), 0); err == nil {
			t.Error("what the snapshot held is still there")
		}
		s.ReadSnapshot(v, 0, all)
	})
}

// A cell has work left as long as a purged volume has segments that no snapshot needs,
// also when a clone stands on it.
func TestPurgedVolumesAreWaitedFor(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	s := bench.newSim(Options{Seed: 1})
	defer s.close()
	s.build()
	s.asUser(t, func(x *workload.Script) {
		s.writeSome(x, workload.Names[0])
		if err := x.Client.Cell.CreateSnapshot(workload.Names[0], "s"); err != nil {
			t.Errorf("create the snapshot: %v", err)
		}
		if err := x.Client.Cell.CloneVolume(workload.Names[0], "s", workload.Names[workload.Clone]); err != nil {
			t.Errorf("clone it: %v", err)
		}
		s.writeSome(x, workload.Names[0])
		x.Sleep(quietPeriod, quietPeriod)
		if !s.settled() {
			t.Errorf("not settled: %s", s.unsettled())
		}
		if err := x.Client.Cell.RemoveVolume(workload.Names[0]); err != nil {
			t.Errorf("remove the volume: %v", err)
		}
		if s.settled() {
			t.Error("nothing is left to do, and the volume's last segments are there")
		}
	})
	s.settle()
	s.checkSpace()
	if s.Err != nil {
		t.Error(s.Err)
	}
}
