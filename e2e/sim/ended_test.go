package sim

import (
	"testing"

	"strake/client/simclient"
	"strake/internal/layout"
	"strake/meta/state"
)

// asUser runs a client in a cell without faults, to its end.
func (s *Sim) asUser(t *testing.T, work func(x *script)) {
	t.Helper()
	p, over := s.clients[0], false
	p.up, p.c = true, s.newClient(&p.process, simclient.Options{Owner: "client", MemoryCap: memoryCap})
	p.c.Go(func(f *simclient.Fiber) {
		if err := p.c.Open(f); err != nil {
			t.Errorf("open a session: %v", err)
		}
		work(&script{p: p, s: s, f: f})
		over = true
	})
	s.run(s.now+settleLimit, func() bool { return over })
	if s.err != nil || !over {
		t.Fatalf("the client is done: %v; %v", over, s.err)
	}
}

// writeSome opens a volume, writes to it, and closes it.
func (x *script) writeSome(t *testing.T, name string) {
	t.Helper()
	v, err := x.p.c.OpenWriter(x.f, name, false)
	if err != nil {
		t.Errorf("open %s: %v", name, err)
		return
	}
	x.write(&handle{v, x.s.opened(v, x.p)})
	if err := v.Close(x.f); err != nil {
		t.Errorf("close %s: %v", name, err)
	}
}

// A client that stood still may read a removed snapshot before it learns that its
// session, which alone kept the snapshot, is over.
func TestARemovedSnapshotMayGoWithItsReadersSession(t *testing.T) {
	bench := NewBench()
	defer bench.Close()
	s := bench.newSim(Options{Seed: 1})
	defer s.close()
	s.build()
	s.asUser(t, func(x *script) {
		x.writeSome(t, lines[0])
		if err := x.p.c.CreateSnapshot(x.f, lines[0], "s"); err != nil {
			t.Errorf("create the snapshot: %v", err)
		}
		v, err := x.p.c.OpenSnapshot(x.f, lines[0], "s")
		if err != nil {
			t.Errorf("open the snapshot: %v", err)
			return
		}
		if err := x.p.c.RemoveVolume(x.f, lines[0]); err != nil {
			t.Errorf("remove the volume: %v", err)
		}
		all := layout.BlockCount(s.blocks)
		x.sleep(calm, calm)
		x.s.readSnapshot(x.f, v, 0, all)
		if err := s.err; err != nil || s.frozen[v.Snapshot()].gone {
			t.Errorf("the snapshot has a reader: %v", err)
		}
		s.meta.submit(state.ExpireSession{Session: v.Session()}, func(r state.Result) {
			if r.Err != nil {
				t.Errorf("end the session: %v", r.Err)
			}
		})
		x.sleep(calm, calm)
		if err := v.Read(x.f, make([]byte, all.Bytes()), 0); err == nil {
			t.Error("what the snapshot held is still there")
		}
		x.s.readSnapshot(x.f, v, 0, all)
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
	s.asUser(t, func(x *script) {
		x.writeSome(t, lines[0])
		if err := x.p.c.CreateSnapshot(x.f, lines[0], "s"); err != nil {
			t.Errorf("create the snapshot: %v", err)
		}
		if err := x.p.c.CloneVolume(x.f, lines[0], "s", lines[cloneLine]); err != nil {
			t.Errorf("clone it: %v", err)
		}
		x.writeSome(t, lines[0])
		x.sleep(calm, calm)
		if !s.settled() {
			t.Errorf("not settled: %s", s.unsettled())
		}
		if err := x.p.c.RemoveVolume(x.f, lines[0]); err != nil {
			t.Errorf("remove the volume: %v", err)
		}
		if s.settled() {
			t.Error("nothing is left to do, and the volume's last segments are there")
		}
	})
	s.settle()
	s.checkSpace()
	if s.err != nil {
		t.Error(s.err)
	}
}
