package consensus_test

import (
	"testing"

	"strake/internal/errs"
	"strake/internal/version"
	"strake/meta/consensus/consensustest"
	"strake/meta/replica"
	"strake/meta/state"
)

func TestTheBaseLevelNeedsNoAnswerFromTheMembers(t *testing.T) {
	s := consensustest.New(t, 0)
	s.Replica.(*consensustest.Replica).Peers = []replica.Member{{Address: "self"}, {Address: "other"}}
	if err := s.Do(t.Context(), state.UpdateTables{Needs: uint32(version.Base)}); err != nil {
		t.Errorf("a command of the base level: %v", err)
	}
	if err := s.Do(t.Context(), state.UpdateTables{Needs: uint32(version.Base + 1)}); errs.KindOf(err) != errs.Version {
		t.Errorf("a command of the next level: got %v, want a version error", err)
	}
}

func TestOnlyFinalizingPassesTheBaseLevel(t *testing.T) {
	s := consensustest.New(t, 0)
	members := s.Replica.(*consensustest.Replica)
	newest := state.UpdateTables{Needs: uint32(version.Newest)}
	if err := s.Do(t.Context(), newest); errs.KindOf(err) != errs.Version {
		t.Errorf("the newest command before finalizing: got %v, want a version error", err)
	}
	members.Peers = []replica.Member{{Address: "self"}, {Address: "other"}}
	if err := s.Raise(t.Context(), version.Newest); errs.KindOf(err) != errs.Unavailable || s.View().Version() != state.FirstCounted {
		t.Errorf("finalizing without a member: got %v and version %d", err, s.View().Version())
	}
	members.Peers = members.Peers[:1]
	if err := s.Raise(t.Context(), version.Newest); err != nil {
		t.Fatal(err)
	}
	if err := s.Do(t.Context(), state.UpdateTables{Seen: s.View().RowsChanged(), Needs: newest.Needs}); err != nil {
		t.Errorf("the newest command after finalizing: %v", err)
	}
}
