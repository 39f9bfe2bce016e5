package store

import (
	"errors"
	"testing"

	"strake/internal/errs"
	"strake/internal/vfs"
	"strake/proto/frame"
)

func TestASyncThatQueuedBehindAFailedOneFails(t *testing.T) {
	fault := vfs.NewFault(newMem())
	s := opened(t, formatted(t, fault))
	ok(t, s.Create(testSpec(1)))
	ok(t, s.Append(unitOf(1, 5, 1, 0, 128<<10)))
	refs := []frame.ShardRef{testRef(1)}
	queued, err := s.pinSorted(refs) // this sync has found the device healthy, and goes second
	ok(t, err)

	fault.Hook(func(vfs.Op) error { return errors.New("medium error") })
	is(t, s.Sync(5, s.Incarnation(), refs), errs.Unavailable)
	fault.Heal()
	is(t, s.syncAt(5, queued), errs.Unavailable)
	s.table.Unpin(queued[0])
	is(t, s.Close(), errs.Unavailable)
}
