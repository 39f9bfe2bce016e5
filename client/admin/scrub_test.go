package admin

import (
	"testing"

	"strake/internal/errs"
	"strake/proto/pb"
)

func TestAShardThatTwoScrubsFoundCountsOnce(t *testing.T) {
	both := ScrubFinding{Segment: 2, Shard: 2, Device: 5, kind: errs.Corrupt}
	alone, parity := both, both
	alone.Segment, parity.kind = 3, errs.Internal
	list := []ScrubInfo{{Device: 4, Found: 3, Findings: []ScrubFinding{both, alone, parity}}, {Device: 5, Found: 1, Findings: []ScrubFinding{both}}}
	dropDuplicates(list)
	if list[0].Found != 2 || list[0].Findings[0] != alone || list[1].Found != 1 {
		t.Errorf("got %+v", list)
	}
}

func TestOnlyWhatTheLeaderKnewAndCanRepairIsToldAsRepaired(t *testing.T) {
	for f, want := range map[ScrubFinding]string{
		{kind: errs.Corrupt, taken: true}:           "repaired",
		{kind: errs.Corrupt, taken: true, Shard: 1}: "",
		{kind: errs.Corrupt}:                        "",
		{kind: errs.Internal, taken: true}:          "",
	} {
		if got := f.outcome(&pb.Segment{Sound: 1}); got != want {
			t.Errorf("%+v: got %q, want %q", f, got, want)
		}
	}
}
