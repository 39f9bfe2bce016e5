package archive_test

import (
	"strings"
	"testing"

	"strake/e2e/inprocess"
	"strake/internal/pb/standbypb"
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
		reply, err := s.standbys().PromoteStandby(s.Context(), &standbypb.StandbyPattern{Pattern: "v"})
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
		list, err := s.standbys().ListStandbys(s.Context(), &standbypb.StandbyPattern{})
		if err != nil || len(list.Replicas) > 0 || len(list.Notices) != 1 || !strings.Contains(list.Notices[0].Text, "d@v1") {
			t.Errorf("got %v, %v", list, err)
		}
	})
}
