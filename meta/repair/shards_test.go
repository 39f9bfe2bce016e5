package repair

import (
	"slices"
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
)

// sealed gives a segment of 2+1 and its shards.
func sealed() (*state.Segment, []reconcile.Shard) {
	seg := &state.Segment{ID: 7, State: state.Sealed, Geometry: layout.Geometry{K: 2, M: 1}, Placements: make([]state.Placement, 3)}
	return seg, []reconcile.Shard{{Index: 0}, {Index: 1}, {Index: 2}}
}

// TestNoSegmentIsFinalizedBeforeItsCorruptShardsAreMarked, whichever command fails: nothing
// comes back to a finalized one.
func TestNoSegmentIsFinalizedBeforeItsCorruptShardsAreMarked(t *testing.T) {
	for succeed := range 3 {
		seg, asked := sealed()
		reports := &Reports{}
		reports.note(seg, 0, errs.Corrupt)
		reports.note(seg, 1, errs.Corrupt)
		var done []state.Type
		err := RecordFinalized(seg, asked, nil, reports, func(cmd state.Command) error {
			if len(done) == succeed {
				return errs.New(errs.Unavailable, "", "the term ended")
			}
			done = append(done, cmd.Type())
			return nil
		})
		want := []state.Type{state.TypeMarkLost, state.TypeMarkFinalized}
		if !slices.Equal(done, want[:succeed]) || (err == nil) != (succeed == len(want)) {
			t.Errorf("when %d commands succeed: got %v, %v, want %v", succeed, done, err, want[:succeed])
		}
	}
}
