package store

import (
	"errors"
	"testing"

	"strake/internal/errs"
	"strake/internal/vfs/faultfs"
	"strake/proto/frame"
)

func TestASyncThatQueuedBehindAFailedOneFails(t *testing.T) {
	fault := faultfs.NewFault(newMem())
	s := opened(t, formatted(t, fault))
	ok(t, s.Create(testSpec(1)))
	ok(t, s.Append(unitOf(1, 5, 1, 0, 128<<10)))
	refs := []frame.ShardRef{testRef(1)}
	queued, err := s.pinSorted(refs) // this sync has found the device healthy, and goes second
	ok(t, err)

	fault.Hook(func(faultfs.Op) error { return errors.New("medium error") })
	is(t, s.Sync(5, s.Incarnation(), refs), errs.Unavailable)
	fault.Heal()
	is(t, s.syncAt(5, queued), errs.Unavailable)
	s.table.Unpin(queued[0])
	is(t, s.Close(), errs.Unavailable)
}

func TestEarlyFlushesAreOptionalAndTheirErrorsFailTheDevice(t *testing.T) {
	const unit = 256 << 10
	fault, early := faultfs.NewFault(newMem()), false
	s := opened(t, formatted(t, fault))
	s.dev.FlushEarly = func() bool { return early }
	ok(t, s.Create(testSpec(1)))
	fault.Hook(func(op faultfs.Op) error {
		if op.Kind == faultfs.OpSync {
			return errors.New("medium error")
		}
		return nil
	})
	ok(t, s.Append(unitOf(1, 5, 1, 0, unit)))
	early = true
	is(t, s.Append(unitOf(1, 5, 2, unit, unit)), errs.Unavailable)
	fault.Heal()
	is(t, s.Sync(5, s.Incarnation(), []frame.ShardRef{testRef(1)}), errs.Unavailable) // the first unit may be lost
	is(t, s.Close(), errs.Unavailable)
}
