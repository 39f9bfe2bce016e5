package shardtable

import (
	"testing"
	"testing/synctest"

	"strake/chunkd/format"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
)

func TestAShardIsChargedItsLengthUntilItIsFinalized(t *testing.T) {
	table, row := New(0), Row{Segment: 1, Generation: 1, Length: 10, Stored: 3, State: format.ShardOpen}
	table.Insert(row)
	slot, _ := table.Lookup(row.Key())
	for _, step := range []struct {
		do     func()
		blocks int64
	}{
		{func() {}, 10},
		{func() { table.Update(slot, func(r *Row) { r.State = format.ShardFinalized }) }, 3},
		{func() { table.Remove(slot) }, 0},
	} {
		if step.do(); table.Account().Charged != step.blocks*layout.BlockSize {
			t.Errorf("%+v, want %d blocks charged", table.Account(), step.blocks)
		}
	}
	if err := table.Reserve(11, table.Account(), 100, 90); errs.KindOf(err) != errs.NoSpace {
		t.Errorf("11 bytes of 10: %v", err)
	}
}

func TestExclusiveAccessWaitsForOthersButLetsTheMoverPass(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		sh := newShard(0, frame.ShardRef{})
		if err := sh.Enter(); err != nil {
			t.Fatal(err)
		}
		entered := make(chan error, 1)
		go func() { entered <- sh.EnterExclusive(func() error { return nil }) }()
		if synctest.Wait(); len(entered) > 0 || !sh.TryEnter() {
			t.Fatal("exclusive access began early, or kept the mover out while it waited")
		}
		sh.Leave()
		sh.Leave()
		if err := <-entered; err != nil || sh.TryEnter() {
			t.Errorf("exclusive access: %v; the mover must stay out", err)
		}
	})
}
