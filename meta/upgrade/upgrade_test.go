package upgrade

import (
	"context"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/version"
	"strake/meta/consensus/consensustest"
	"strake/meta/eventlog"
	"strake/meta/fleet"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/proto/pb"
)

const silence = 3 * time.Second

// newService returns the Service of an upgraded cell with two chunk servers that it has not heard.
func newService(t *testing.T) *Service {
	store := consensustest.New(t, 2)
	return &Service{Store: store, Alive: fleet.NewLiveness(store.Runtime, silence), EventLog: &eventlog.Log{},
		Prepare: func(context.Context) error { return nil }, ToDo: func(*state.View) []string { return nil }}
}

func (s *Service) hear(id layout.ServerID, newest, stored version.Level) {
	s.Alive.SetLevels(id, &pb.HeartbeatRequest{NewestLevel: uint32(newest), FormatLevel: uint32(stored)})
	s.Alive.Report(id, nil)
}

func (s *Service) setMembers(members ...replica.Member) {
	s.Store.Replica.(*consensustest.Replica).Peers = members
}

func TestFinalizeNamesTheServersThatPreventIt(t *testing.T) {
	for name, c := range map[string]struct {
		older, absent, absentMember bool
		skip, dryRun                bool
		want                        errs.Kind
		names                       []string
	}{
		"ready":                    {},
		"dry run":                  {dryRun: true},
		"older":                    {older: true, skip: true, want: errs.Version, names: []string{"host1:1"}},
		"absent":                   {absent: true, want: errs.Conflict, names: []string{"host2:1"}},
		"absent and skipped":       {absent: true, skip: true},
		"a member is not skipped":  {absentMember: true, skip: true, want: errs.Conflict, names: []string{"lost:1"}},
		"all at once in a dry run": {older: true, absent: true, absentMember: true, dryRun: true, want: errs.Version, names: []string{"host1:1", "host2:1", "lost:1"}},
	} {
		synctest.Test(t, func(t *testing.T) {
			s := newService(t)
			s.hear(2, version.Newest, 0)
			if c.absent {
				time.Sleep(silence)
			}
			s.hear(1, version.Newest, 0)
			if c.older {
				s.hear(1, version.OldestPeerLevel, 0)
			}
			if c.absentMember {
				s.setMembers(replica.Member{Address: "lost:1"})
			}
			reply, err := s.Finalize(t.Context(), &pb.FinalizeCellRequest{SkipAbsent: c.skip, DryRun: c.dryRun})
			if errs.KindOf(err) != c.want {
				t.Fatalf("%s: got %v, want %v", name, err, c.want)
			}
			for _, server := range c.names {
				if !strings.Contains(err.Error(), server) {
					t.Errorf("%s: %q does not name %s", name, err, server)
				}
			}
			if err == nil && c.absent && !slices.Equal(reply.Skipped, []uint64{2}) {
				t.Errorf("%s: skipped %v, want server 2", name, reply.Skipped)
			}
			r, want := s.Report(s.Store.View()), err == nil && !c.dryRun
			if r.Finalized() != want || (r.RollbackTo == "") != want || (r.Warning() == "") != want {
				t.Errorf("%s: got %+v with the warning %q, want finalized to be %v", name, r, r.Warning(), want)
			}
		})
	}
}

func TestANewLeaderWaitsForHeartbeatsBeforeItFinalizes(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		time.AfterFunc(silence/2, func() {
			s.hear(1, version.Newest, 0)
			s.hear(2, version.Newest, 0)
		})
		if _, err := s.Finalize(t.Context(), &pb.FinalizeCellRequest{}); err != nil {
			t.Fatal(err)
		}
	})
}

func TestRestoredMetadataDoesNotBringTheRollbackBack(t *testing.T) {
	s := newService(t)
	s.hear(1, version.Newest, version.Newest)
	if r := s.Report(s.Store.View()); r.RollbackTo != "" || !strings.Contains(r.Warning(), "finalize it again") {
		t.Errorf("got a rollback to %q and the warning %q", r.RollbackTo, r.Warning())
	}
}

func TestAnEarlyCellIsRaisedEvenIfAMemberIsDown(t *testing.T) {
	s := newService(t)
	s.setMembers(replica.Member{Address: "lost:1"})
	if err := s.RaiseToBase(t.Context()); err != nil {
		t.Fatal(err)
	}
	if r := s.Report(s.Store.View()); r.Level != version.Base || r.RollbackTo != "0.6.0" {
		t.Errorf("got level %d and a rollback to %q, want %d and 0.6.0", r.Level, r.RollbackTo, version.Base)
	}
}

// A deep scrub that starts right after the call would otherwise add no hashes to its first shards.
func TestFinalizeReturnsOnceTheChunkServersUseTheNewLevel(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newService(t)
		s.hear(1, version.Newest, 0)
		s.hear(2, version.Newest, 0)
		time.AfterFunc(silence/4, func() { s.hear(1, version.Newest, version.Newest) })
		time.AfterFunc(silence/2, func() { s.hear(2, version.Newest, version.Newest) })
		if _, err := s.Finalize(t.Context(), &pb.FinalizeCellRequest{}); err != nil {
			t.Fatal(err)
		}
		if levels, _ := s.Alive.Levels(2); levels.Stored != version.Newest {
			t.Errorf("the call returned while a server was at level %d", levels.Stored)
		}
	})
}
