package volumecmd

import (
	"bytes"
	"strings"
	"testing"

	"strake/client"
	"strake/ctl/activity"
	"strake/proto/pb"
)

// TestWhatWasNeverCountedIsNotToldAsNothing: before a volume's first map root nobody
// knows what of it is live, nor what it shares with the snapshot that it began as.
func TestWhatWasNeverCountedIsNotToldAsNothing(t *testing.T) {
	v := client.VolumeInfo{Name: "w", Size: 1 << 30, K: 4, M: 2, State: "idle", Origin: "v@one", StoredBytes: 1 << 20, ReservedBytes: 1 << 20}
	var uncounted, counted bytes.Buffer
	volumeTable(&uncounted, []listedVolume{{VolumeInfo: v}}, false)
	volumePairs(&uncounted, v)
	flattenText(&uncounted, v, true)
	flattenText(&uncounted, client.VolumeInfo{Name: "w", Origin: "v@one", Flattening: true}, false)
	if out := uncounted.String(); strings.Contains(out, "0 B") || !strings.Contains(out, "v@one") {
		t.Errorf("without a root:\n%s", out)
	}
	v.MapRoot = 1
	volumeTable(&counted, []listedVolume{{VolumeInfo: v}}, false)
	volumePairs(&counted, v)
	if out := counted.String(); strings.Count(out, "0 B") != 4 { // live, in both; garbage; shared
		t.Errorf("with a root:\n%s", out)
	}
}

func TestANarrowGeometryThatNobodyAskedForIsExplained(t *testing.T) {
	for _, one := range []struct {
		k           int
		given, want bool
	}{{2, false, true}, {2, true, false}, {4, false, false}} {
		var out bytes.Buffer
		created(&out, client.VolumeInfo{Name: "v", K: one.k, M: 2}, one.given)
		if strings.Contains(out.String(), "4+2 needs 6 chunk servers") != one.want {
			t.Errorf("%+v:\n%s", one, &out)
		}
	}
}

func TestTheListShowsLimitsOnlyIfAVolumeHasOne(t *testing.T) {
	list := []client.VolumeInfo{{Name: "free"}, {Name: "slow", Limit: client.Rate{Bytes: 200 << 20, Ops: 5000}}}
	var without, with bytes.Buffer
	volumeTable(&without, markReplicas(list[:1], nil), false)
	volumeTable(&with, markReplicas(list, nil), false)
	if strings.Contains(without.String(), "LIMIT") {
		t.Errorf("without a limit:\n%s", &without)
	}
	if out := with.String(); !strings.Contains(out, "LIMIT") || !strings.Contains(out, limitText(list[1])) {
		t.Errorf("with a limit:\n%s", out)
	}
}

func TestTheListMarksOnlyReplicasThatAreNotPromoted(t *testing.T) {
	for _, one := range []struct {
		kind, replicaState, volumeState string
		want                            string
	}{
		{pb.ReplicaOfVolume, pb.ReplicaFollowing, "idle", "standby"},
		{pb.ReplicaOfVolume, pb.ReplicaStopped, "idle", "standby"},
		{pb.ReplicaOfFileSystem, pb.ReplicaCopying, "open", "standby"},
		{pb.ReplicaOfVolume, pb.ReplicaFollowing, "lost", "lost"},
		{pb.ReplicaOfVolume, pb.ReplicaPromoted, "idle", "idle"},
		{pb.ReplicaOfRun, pb.ReplicaFollowing, "idle", "idle"},
		{"", activity.StandbyFailing, "idle", "idle"},
	} {
		list := []client.VolumeInfo{{Name: "v", State: one.volumeState}}
		rows := markReplicas(list, []activity.Replica{{Name: "v", Kind: one.kind, State: one.replicaState}})
		if got := rows[0].stateColumn(); got != one.want {
			t.Errorf("%+v: got %s", one, got)
		}
	}
}
