package consensus_test

import (
	"testing"

	"strake/internal/errs"
	"strake/meta/internal/consensus/consensustest"
	"strake/meta/replica"
	"strake/meta/state"
)

func TestANewCommandIsProposedOnlyIfEveryMemberKnowsIt(t *testing.T) {
	for _, c := range []struct {
		members []replica.Member
		needs   uint32
		want    errs.Kind
	}{
		{[]replica.Member{{Address: "self"}}, state.Version, errs.OK},
		{[]replica.Member{{Address: "self"}}, state.Version + 1, errs.Version},
		{[]replica.Member{{Address: "self"}, {Address: "other"}}, state.Version, errs.Unavailable},
		{[]replica.Member{{Address: "self"}, {Address: "other"}}, state.FirstCounted, errs.OK},
	} {
		s := consensustest.New(t, 0)
		s.Replica.(*consensustest.Replica).Peers = c.members
		s.Since = func(state.Command) uint32 { return c.needs }
		err := s.Do(t.Context(), state.OpenSession{ID: 1})
		if applied := len(s.View().Sessions()) == 1; errs.KindOf(err) != c.want || applied != (err == nil) {
			t.Errorf("version %d among %v: got %v, applied %v, want %v", c.needs, c.members, err, applied, c.want)
		}
	}
}
