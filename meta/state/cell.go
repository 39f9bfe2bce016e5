package state

import (
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state/internal/catalog"
	"strake/meta/state/internal/codec"
)

func (c FormCell) since() uint32 { return max(codec.FirstVersion, c.Version) }

func (c FormCell) check() error {
	if c.Version > Version {
		return errs.New(errs.Version, "form cell", "version %d is newer than this program's version %d", c.Version, Version)
	}
	if c.Cell == 0 {
		return errs.New(errs.InvalidArgument, "form cell", "the cell id is zero").WithHint("generate a random cell id")
	}
	if c.ShardLength == 0 {
		return nil
	}
	return catalog.CheckShardLength("form cell", c.ShardLength)
}

func (c FormCell) apply(t *machine, r *Result) error {
	want := Cell{ID: c.Cell, ShardLength: c.ShardLength}
	if want.ShardLength == 0 {
		want.ShardLength = layout.DefaultShardLength
	}
	r.Cell = want.ID
	if t.Cell.ID == want.ID && t.Cell.ShardLength == want.ShardLength {
		r.Repeat = true
		return nil
	}
	if t.Cell.ID != 0 {
		return errs.New(errs.Conflict, "form cell", "this is already cell %x with shards of %d bytes, not %x with %d",
			uint64(t.Cell.ID), t.Cell.ShardLength, uint64(want.ID), want.ShardLength).
			WithHint("a cell is formed only once; use empty directories for a new one")
	}
	t.Cell = want
	r.emit(CellFormed{Cell: want.ID, ShardLength: want.ShardLength})
	return nil
}

const (
	// A restore skips restoreIDs IDs and restoreEpochs epochs: more than any cell uses between two backups.
	restoreIDs    = 1 << 40
	restoreEpochs = 1 << 32
	// perMs exceeds the IDs of one kind, or the epochs of one volume, that a cell uses in a millisecond. It is
	// small enough that the counters stay exact as JSON floats.
	perMs = 1 << 10
)

func (c RestoreCell) check() error { return nil }

// apply ends all sessions in the backup, and skips the IDs and epochs that may have been used since.
func (c RestoreCell) apply(t *machine, r *Result) error {
	if t.Cell.ID == 0 {
		return errs.New(errs.InvalidArgument, "restore the cell", "the backup is of a cell that had not formed")
	}
	if len(t.Cell.Restored) == catalog.MaxRestored {
		return errs.New(errs.TooLarge, "restore the cell", "it was restored %d times", catalog.MaxRestored)
	}
	for _, id := range sessionIDs(t) {
		if err := t.endSession(id, true, r); err != nil {
			return err
		}
	}
	gap := Gap{After: t.Last.Segment}
	skip(&t.Last.Server, restoreIDs, c.AtUnixMs)
	skip(&t.Last.Device, restoreIDs, c.AtUnixMs)
	skip(&t.Last.Session, restoreIDs, c.AtUnixMs)
	skip(&t.Last.Volume, restoreIDs, c.AtUnixMs)
	skip(&t.Last.Segment, restoreIDs, c.AtUnixMs)
	skip(&t.Last.Snapshot, restoreIDs, c.AtUnixMs)
	skip(&t.Last.Reservation, restoreIDs, c.AtUnixMs)
	gap.Last = t.Last.Segment
	t.Cell.Restored = append(slices.Clone(t.Cell.Restored), gap)
	t.Cell.Members = nil
	t.Volumes.Copy().Scan(func(_ layout.VolumeID, v *Volume) bool {
		if !v.Purged || t.Newest(v.ID) != nil { // see AcquireLease.Hidden
			t.skipEpochs(v.ID, c.AtUnixMs, r)
		}
		return true
	})
	r.Cell = t.Cell.ID
	r.emit(CellRestored{Gap: gap})
	return nil
}

// skip advances a counter to a value derived from the clock, which grows faster than any cell counts. With
// only a fixed step, two restores of one backup would issue the same numbers. The fixed step is the fallback
// for a clock that is behind the backup's counter.
func skip[N ~uint64](last *N, step N, atUnixMs uint64) {
	if byClock := step + N(atUnixMs*perMs); byClock > *last {
		*last = byClock
	} else {
		*last += step
	}
}

// skipEpochs begins a much later epoch as AcquireLease would, but without a holder.
func (t *machine) skipEpochs(id layout.VolumeID, atUnixMs uint64, r *Result) {
	v := t.Volume(id)
	skip(&v.Epoch, restoreEpochs, atUnixMs)
	v.Closed = t.endUnsealed(v, r, false) == 0
	if v.Closed {
		v.Undecided = ""
		catalog.AddCut(v, Cut{Before: v.Epoch, Seq: t.Vouched(v)})
	}
	t.PutVolume(v)
}

func sessionIDs(t *machine) (ids []layout.SessionID) {
	t.Sessions.Scan(func(id layout.SessionID, _ *Session) bool { ids = append(ids, id); return true })
	return ids
}

func (c RecordMember) check() error {
	if c.Member.Address == "" || len(c.Member.Address) > MaxText {
		return errs.New(errs.InvalidArgument, "record a metadata server", "an address of %d bytes", len(c.Member.Address))
	}
	return nil
}

// apply keeps the members sorted by address. It refuses a known directory with a lower Life, which must be a
// stale copy.
func (c RecordMember) apply(t *machine, r *Result) error {
	known := t.Cell.Member(c.Member.Address)
	if known == c.Member || known == (Member{}) && c.Member.Life == 0 {
		r.Repeat = true
		return nil
	}
	if known.Directory == c.Member.Directory && c.Member.Life != 0 && c.Member.Life < known.Life {
		return errs.New(errs.Conflict, "record a metadata server", "%s has already been opened %d times, this directory claims %d", known.Address, known.Life, c.Member.Life)
	}
	list := slices.DeleteFunc(slices.Clone(t.Cell.Members), func(m Member) bool { return m.Address == c.Member.Address })
	if c.Member.Life != 0 {
		if len(list) == catalog.MaxMembers {
			return errs.New(errs.TooLarge, "record a metadata server", "%d are recorded", catalog.MaxMembers)
		}
		list = append(list, c.Member)
		slices.SortFunc(list, func(a, b Member) int { return strings.Compare(a.Address, b.Address) })
	}
	t.Cell.Members = list
	return nil
}
