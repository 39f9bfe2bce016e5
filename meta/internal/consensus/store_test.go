package consensus_test

import (
	"testing"

	"strake/internal/errs"
	"strake/internal/formatlevel"
	"strake/meta/internal/consensus/consensustest"
	"strake/meta/replica"
	"strake/meta/state"
)

func TestANewCommandIsProposedOnlyIfEveryMemberKnowsIt(t *testing.T) {
	const automatic = uint32(formatlevel.LastAutomatic)
	for _, c := range []struct {
		members []replica.Member
		needs   uint32
		want    errs.Kind
	}{
		{[]replica.Member{{Address: "self"}}, automatic, errs.OK},
		{[]replica.Member{{Address: "self"}}, state.Version + 1, errs.Version},
		{[]replica.Member{{Address: "self"}, {Address: "other"}}, automatic, errs.Unavailable},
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

func TestOnlyFinalizingPassesTheLastAutomaticLevel(t *testing.T) {
	s := consensustest.New(t, 0)
	members := s.Replica.(*consensustest.Replica)
	newest := state.UpdateTables{Needs: uint32(formatlevel.Newest)}
	if err := s.Do(t.Context(), newest); errs.KindOf(err) != errs.Version {
		t.Errorf("the newest command before finalizing: got %v, want a version error", err)
	}
	members.Peers = []replica.Member{{Address: "self"}, {Address: "other"}}
	if err := s.Raise(t.Context(), formatlevel.Newest); errs.KindOf(err) != errs.Unavailable || s.View().Version() != state.FirstCounted {
		t.Errorf("finalizing without a member: got %v and version %d", err, s.View().Version())
	}
	members.Peers = members.Peers[:1]
	if err := s.Raise(t.Context(), formatlevel.Newest); err != nil {
		t.Fatal(err)
	}
	if err := s.CheckVersion(t.Context(), newest); err != nil {
		t.Errorf("the newest command after finalizing: %v", err)
	}
}
