package store

import (
	"testing"
	"testing/synctest"

	"strake/chunkd/store/internal/datafile"
	"strake/internal/layout"
	"strake/internal/vfs/faultfs"
)

// appended appends units of 4 KiB to a new shard, one every so many bytes.
func appended(t *testing.T, s *Store, units int, every layout.ShardOffset) (list []Append) {
	t.Helper()
	ok(t, s.Create(testSpec(1)))
	for n := range units {
		list = append(list, unitOf(1, 5, layout.Seq(n+1), layout.ShardOffset(n)*every, 4096))
		ok(t, s.Append(list[n]))
	}
	return list
}

func TestOnlyLongRunsOfSmallUnitsPassTheLogBy(t *testing.T) {
	for _, c := range []struct {
		name   string
		units  int
		every  layout.ShardOffset
		logged bool
	}{{"a stream", 16, 4096, false}, {"a few", 4, 4096, true}, {"scattered", 16, 8192, true}} {
		t.Run(c.name, func(t *testing.T) {
			s := opened(t, formatted(t, newMem()))
			list, before := appended(t, s, c.units, c.every), s.Counters().LogBytes
			synced(t, s, 1)
			if n := s.Counters().LogBytes - before; n > 0 != c.logged {
				t.Errorf("%d bytes went to the log", n)
			}
			if n := s.pending.Load(); n != 0 {
				t.Errorf("%d bytes still wait for a sync", n)
			}
			for n, a := range list {
				checkUnitReads(t, s, a, layout.ShardOffset(n)*c.every)
			}
			ok(t, s.Check())
			ok(t, s.Close())
		})
	}
}

func TestAStreamThatFindsTheDiskFullGoesToTheLog(t *testing.T) {
	mem := newMem()
	s := opened(t, formatted(t, mem))
	list := appended(t, s, 16, 4096)
	fill(t, mem)
	synced(t, s, 1)
	ok(t, s.Close())
	ok(t, mem.Remove("foreign"))
	s = opened(t, mem)
	checkAll(t, s, list)
	ok(t, s.Close())
}

func TestAStreamAndALargeUnitBehindItAreSyncedTogether(t *testing.T) {
	s := opened(t, formatted(t, newMem()))
	list := append(appended(t, s, 16, 4096), unitOf(1, 5, 17, 16*4096, 64<<10))
	ok(t, s.Append(list[16]))
	synced(t, s, 1)
	if st, err := s.Stat(testRef(1)); err != nil || st.Stripes != 17 {
		t.Errorf("%d stripes are durable, %v; want 17", st.Stripes, err)
	}
	checkAll(t, s, list)
	ok(t, s.Close())
}

func TestAFlowThatHasFilledTheLogDoesNotHoldUpAnothersSync(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		mem := formatted(t, newMem())
		fault, resume := faultfs.NewFault(mem), make(chan struct{})
		s := opened(t, fault)
		ok(t, s.Create(testSpec(1)))
		ok(t, s.Create(testSpec(2)))
		crowdsFile := datafile.Name{Key: testRef(1).ShardKey, Generation: testRef(1).Generation}.Path()
		fault.Hook(func(op faultfs.Op) error {
			if op.Path == crowdsFile { // The mover cannot keep up.
				<-resume
			}
			return nil
		})
		commit := func(a Append, flow uint64) chan error {
			a.Durable, a.Flow = true, flow
			done := make(chan error, 1)
			go func() { done <- s.Append(a) }()
			synctest.Wait()
			return done
		}
		var crowd chan error
		for n := 0; crowd == nil || len(crowd) > 0; n++ {
			if crowd != nil {
				ok(t, <-crowd)
			}
			crowd = commit(unitOf(1, 5, layout.Seq(n+1), layout.ShardOffset(n)*4096, 4096), 1)
		}
		if s.log.CrowdedByOthers(1) || !s.log.CrowdedByOthers(2) {
			t.Fatal("want the log to be crowded only for the second flow")
		}
		unit := unitOf(2, 5, 1, 0, 4096)
		ok(t, <-commit(unit, 2))
		close(resume)
		ok(t, <-crowd)
		ok(t, s.Close())
		s = opened(t, mem)
		checkUnitReads(t, s, unit, 0)
		ok(t, s.Check())
		ok(t, s.Close())
	})
}
