package meta

import (
	"strings"
	"testing"

	"strake/proto/pb"
)

// A recoverer gives a reason for each shard that blocks it, with host names of any length.
func TestALongReasonForAnUndecidedVolumeIsShownInPart(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, _ := chunks(t, 3)
		w := write(c, "v", 2, 1)
		must(c, pb.MetaClient.AllocateSegments, w.request(1))
		epoch := must(c, pb.MetaClient.AcquireLease, &pb.AcquireLeaseRequest{Command: w.command(), Session: w.session, Name: "v"}).Epoch
		const first = "shard 1/0 on server 1: "
		reason := first + strings.Repeat("ä", 1024)
		must(c, pb.MetaClient.CloseEpoch, &pb.CloseEpochRequest{Command: w.command(), Volume: w.volume, Epoch: epoch, Undecided: reason})
		must(c, pb.MetaClient.ReportBlocked, &pb.ReportBlockedRequest{Session: w.session, Volume: w.volume, Epoch: epoch, Ms: 1, Reason: reason})
		r := must(c, pb.MetaClient.ExplainVolume, &pb.ExplainVolumeRequest{Name: "v"})
		if !strings.HasPrefix(r.Volume.Undecided, first) || !strings.HasPrefix(r.Blocked.GetReason(), first) {
			t.Errorf("got %v", r)
		}
	})
}

func TestAReportOfBlockedWritesEndsWithItsWriter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		_, c, _ := chunks(t, 3)
		w := write(c, "v", 2, 1)
		must(c, pb.MetaClient.ReportBlocked, &pb.ReportBlockedRequest{Session: w.session, Volume: w.volume, Epoch: w.epoch, Ms: 5000, Reason: "full"})
		must(c, pb.MetaClient.ReleaseLease, &pb.ReleaseLeaseRequest{Command: w.command(), Session: w.session, Volume: w.volume, Epoch: w.epoch, Abandon: true})
		if r := must(c, pb.MetaClient.ExplainVolume, &pb.ExplainVolumeRequest{Name: "v"}); r.Blocked != nil {
			t.Errorf("a volume without a writer is blocked: %v", r.Blocked)
		}
	})
}
