package repair

import (
	"testing"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
)

func TestWrongBytesAreNotForgottenOverOtherReports(t *testing.T) {
	r, seg := &Reports{}, &state.Segment{ID: 7, Placements: make([]state.Placement, 3)}
	for id := range layout.SegmentID(MaxReports) {
		r.note(&state.Segment{ID: 100 + id}, 0, errs.NotHere)
	}
	for _, kind := range []errs.Kind{errs.Internal, errs.Corrupt, errs.NotHere} {
		r.note(seg, 1, kind)
	}
	if got := r.Corrupt(seg); len(got) != 1 || got[0].Shard != 1 {
		t.Errorf("corrupt are %v, want shard 1", got)
	}
}
