package chunkd

import (
	"testing"
	"testing/synctest"

	"strake/internal/formatlevel"
)

func TestAServerKnowsTheCellsLevelBeforeItServes(t *testing.T) {
	for _, c := range []struct{ cell, want formatlevel.Level }{
		{0, 0},
		{formatlevel.Base, 0},
		{formatlevel.BlockHashes, formatlevel.BlockHashes},
		{formatlevel.Newest + 1, formatlevel.Newest},
	} {
		synctest.Test(t, func(t *testing.T) {
			m := startMeta(t)
			m.set(func() { m.level = c.cell })
			s := started(t, disks{}.config(m, "a"))
			if got := formatlevel.Level(s.level.Load()); got != c.want {
				t.Errorf("in a cell of level %d the server has level %d, want %d", c.cell, got, c.want)
			}
			if got := (<-m.registered).NewestLevel; got != uint32(formatlevel.Newest) {
				t.Errorf("the server says that it supports level %d, want %d", got, formatlevel.Newest)
			}
		})
	}
}

func TestTheLevelRisesWithAHeartbeatAndOutlastsARestore(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		m, d := startMeta(t), disks{}
		announce := func(level formatlevel.Level) {
			m.set(func() { m.level = level })
			for range 3 { // The first reply may predate the change, and the third request follows the second reply.
				<-m.beats
			}
		}
		s := started(t, d.config(m, "a"))
		<-m.registered
		announce(formatlevel.Base)
		if s.storesBlockHashes() || readStateFile(d["a"], levelFile) != nil {
			t.Fatal("the server uses a new format before the cell is finalized")
		}
		announce(formatlevel.BlockHashes)
		announce(formatlevel.Base)
		if !s.storesBlockHashes() {
			t.Fatal("the server stores no block hashes, although the cell was finalized")
		}
		if err := s.Close(); err != nil {
			t.Fatal(err)
		}

		s = started(t, d.config(m, "a"))
		if got := (<-m.registered).FormatLevel; got != uint32(formatlevel.BlockHashes) || !s.storesBlockHashes() {
			t.Errorf("after a restart the server reports level %d, want %d", got, formatlevel.BlockHashes)
		}
	})
}
