package archive_test

import (
	"strings"
	"testing"

	"strake/client/checkpoint"
	"strake/e2e/inprocess"
	"strake/proto/pb"
)

func TestAListAndAPromotionNameTheNewerArchive(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.archiveText("v", "monday", "monday")
		s.follow()
		s.awaitStep("v@monday")
		defer s.stall("v")()
		for _, day := range []string{"tuesday", "wednesday"} { // A job knows of the first, and only the listing of the second.
			s.archiveText("v", day, day)
			s.settle()
			if r := s.replica("v"); r.Backlog.GetNewer() != "v@"+day {
				t.Errorf("on %s the replica is %v", day, r)
			}
		}
		reply, err := s.standbys().PromoteStandby(s.Context(), &pb.StandbyPattern{Pattern: "v"})
		if err != nil || reply.Replicas[0].Backlog.GetNewer() != "v@wednesday" {
			t.Errorf("got %v, %v", reply, err)
		}
	})
}

func TestAStandbySaysThatItLeavesOutTheNewestVersion(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.publish("d@v1", "cold")
		s.must(s.evict("d@v1"))
		s.follow()
		s.settle()
		list, err := s.standbys().ListStandbys(s.Context(), &pb.StandbyPattern{})
		if err != nil || len(list.Replicas) > 0 || len(list.Notices) != 1 || !strings.Contains(list.Notices[0].Text, "d@v1") {
			t.Errorf("got %v, %v", list, err)
		}
	})
}

func TestAReplicaOfAReplacedVolumeHasALagAndNamesTheNewerArchive(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.publish("d@v1", "withdrawn")
		s.follow()
		s.awaitStep("d@v1")
		s.must(s.cell.RemoveVolume(s.Context(), "d", true))
		s.publish("d@v1", "corrected")
		s.awaitProblem("d", "another volume")
		r := s.replica("d")
		if err := s.checkExport(r.Backlog.GetNewer(), "corrected"); err != nil || r.IntervalNs == 0 {
			t.Errorf("the replica is %v: %v", r, err)
		}
	})
}

func TestAPromotionNamesTheCopiesThatTheSourceHasRemoved(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		for _, name := range []string{"v1", "v2", "v3"} {
			s.publish("d@"+name, name)
		}
		s.archiveSteps("run", 1)
		s.follow()
		s.settle()
		s.must(s.cell.RemoveSnapshot(s.Context(), "d@v1"))
		s.must(s.cell.RemoveSnapshot(s.Context(), "d@v2"))
		s.removeArchives("d@v2")
		s.publish("d@v3", "again")
		s.must(second(checkpoint.RemoveWith(s.Context(), s.cell, "run", 1, checkpoint.RemoveOptions{Now: true})))
		s.archiveSteps("run", 2)
		s.settle()
		reply, err := s.standbys().PromoteStandby(s.Context(), &pb.StandbyPattern{Pattern: "*/*"})
		s.must(err)
		var got string
		for _, n := range reply.Notices {
			got += n.Text + "\n"
		}
		for _, want := range []string{"has removed: @v1, @v3.3\n", "may have removed: @v2\n", "has removed: @step-1\n"} {
			if !strings.Contains(got, want) {
				t.Errorf("want %q in %q", want, got)
			}
		}
		s.second.awaitTags("d", "v1:v1 v2:v2 v3:again v3.3:v3")
	})
}
