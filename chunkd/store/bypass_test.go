package store

import (
	"testing"

	"strake/internal/layout"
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
