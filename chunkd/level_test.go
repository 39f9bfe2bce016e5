package chunkd

import (
	"testing"
	"testing/synctest"

	"strake/internal/version"
)

func TestAServerKnowsTheCellsLevelBeforeItServes(t *testing.T) {
	for _, c := range []struct{ cell, want version.Level }{
		{0, 0},
		{version.Base, 0},
		{version.BlockHashes, version.BlockHashes},
		{version.Newest + 1, version.Newest},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := startMeta(t)
			m.set(func() { m.level = c.cell })
			s := started(t, disks{}.config(m, "a"))
			if got := version.Level(s.level.Load()); got != c.want {
				t.Errorf("in a cell of level %d the server has level %d, want %d", c.cell, got, c.want)
			}
			if got := (<-m.registered).NewestLevel; got != uint32(version.Newest) {
				t.Errorf("the server says that it supports level %d, want %d", got, version.Newest)
			}
		})
	}
}

func TestTheLevelRisesWithAHeartbeatAndOutlastsARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := startMeta(t), disks{}
		announce := func(level version.Level) {
			m.set(func() { m.level = level })
			for range 3 { // The first reply may predate the change, and the third request follows the second reply.
				<-m.beats
			}
		}
		s := started(t, d.config(m, "a"))
		<-m.registered
		announce(version.Base)
		if s.storesBlockHashes() || readStateFile(d["a"], levelFile) != nil {
			t.Fatal("the server uses a new format before the cell is finalized")
		}
		announce(version.BlockHashes)
		announce(version.Base)
		if !s.storesBlockHashes() {
			t.Fatal("the server stores no block hashes, although the cell was finalized")
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}

		s = started(t, d.config(m, "a"))
		if got := (<-m.registered).FormatLevel; got != uint32(version.BlockHashes) || !s.storesBlockHashes() {
			t.Errorf("after a restart the server reports level %d, want %d", got, version.BlockHashes)
		}
	})
}
