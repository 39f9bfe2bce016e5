package archive_test

import (
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/internal/errs"
)

func TestAStandbyGivesAReusedNameToItsNewVersion(t *testing.T) {
	onTwoSites(t, inprocess.Options{TLS: true}, func(s *sites) {
		s.follow()
		s.publish("d@v1", "a")
		s.second.awaitTags("d", "v1:a")
		s.must(second(s.second.cell.HoldTag(s.Context(), "d@v1", "job")))
		s.publish("d@v1", "b")
		s.second.awaitTags("d", "v1:b v1.1:a")
		s.removeArchives("d@v1.1", "d@v1.2")
		s.publish("d@v1", "c")
		s.second.awaitTags("d", "v1:c v1.1:a v1.replaced:b")

		for _, text := range []string{"monday", "tuesday"} {
			s.archiveText("v", "nightly", text)
			s.settle()
			if got := s.second.read("v@nightly"); got != text {
				t.Errorf("v@nightly has %q, want %q", got, text)
			}
			s.must(s.cell.RemoveSnapshot(s.Context(), "v@nightly"))
			s.removeArchives("v@nightly")
		}
	})
}

func TestAReplicaEvictsWhatItsSourceEvictsAndKeepsWhatItRemoves(t *testing.T) {
	onTwoSites(t, inprocess.Options{TLS: true}, func(s *sites) {
		for _, name := range []string{"1", "2", "3", "4", "5"} {
			s.publish("d@"+name, name)
		}
		s.must(errors.Join(s.cell.RemoveSnapshot(s.Context(), "d@1"), s.evict("d@2")))
		s.follow()
		s.second.awaitTags("d", "3:3 4:4 5:5")
		s.second.wantSnapshots("d", "5", "4", "3")
		s.must(errors.Join(s.cell.RemoveSnapshot(s.Context(), "d@3"), s.evict("d@4")))
		s.settle()
		s.second.awaitTags("d", "3:3 4:(evicted) 5:5")

		s.must(s.second.cell.RemoveSnapshot(s.Context(), "d@3"))
		s.must(second(s.second.cell.HoldTag(s.Context(), "d@4", "job")))
		s.must(s.store.Stage(s.Context(), s.second.cell, "d@4", nil))
		s.follow()
		s.settle()
		s.promote("d")
		if s.second.awaitTags("d", "4:4 5:5"); s.second.read("d") != "5" {
			t.Errorf("the promoted volume has %q", s.second.read("d"))
		}
	})
}

func TestRemovedTagsMakeRoomForALiveOne(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.must(second(s.second.cell.CreateTenant(s.Context(), "lab", client.TenantChange{QuotaStored: new(uint64(24 * mib))})))
		s.follow()
		for version := range byte(7) {
			name := fmt.Sprint("d@", version)
			s.tag("lab/"+name, 4*mib, writes{0: random(version, 4*mib)})
			s.archiveTags("lab/d")
			s.awaitStep(name)
			s.must(s.cell.RemoveSnapshot(s.Context(), "lab/"+name))
		}
		if !s.second.isEvicted("lab/d@0") {
			t.Error("the quota was never reached")
		}
	})
}

func TestAGrowingDatasetIsCopiedOnceAlthoughItsNewestTagComesFirst(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		grow := func(version int64) client.SnapshotInfo {
			defer s.archiveTags("d")
			return s.tag(fmt.Sprint("d@", version), 32*mib, writes{version * 8 * mib: random(byte(version), mib)})
		}
		first := grow(0)
		grow(1)
		grow(2)
		s.follow()
		s.settle()
		last := grow(3)
		s.awaitStep("d@3")
		s.second.wantData("d@0", first.Digest)
		s.second.wantData("d@3", last.Digest)
		s.second.wantSnapshots("d", "2", "1", "0", "3")
		if moved := s.second.jobBytes.Load(); moved > 5*mib {
			t.Errorf("4 MiB of data took %d bytes from the store", moved)
		}
		s.second.wantError(s.second.evict("d@0"), errs.ReadOnly, "replica")
	})
}

func TestANewStandbyFindsAVolumeWithArchivesOnlyUnderItsFormerName(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.publish("old@v1", "data")
		s.rename("old", "new")
		s.must(s.store.RecordVolumes(s.Context(), s.cell, ""))
		s.follow()
		s.second.awaitTags("new", "v1:data")
	})
}

func TestAStepReadsOnlyTheManifestsThatItNeeds(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		for i := range 8 {
			s.publish(fmt.Sprint("v@tag-", i), fmt.Sprint(i))
			s.archiveText("v", fmt.Sprint(i), fmt.Sprint(i))
		}
		s.follow()
		s.settle()
		var reads atomic.Int64
		s.onRequest(func(request string) error {
			if strings.HasSuffix(request, ".manifest") {
				reads.Add(1)
			}
			return nil
		})
		s.archiveText("v", "next", "next")
		if s.awaitStep("v@next"); reads.Load() > 5 {
			t.Errorf("one step has read %d manifests", reads.Load())
		}
	})
}

// stall makes the second cell's downloads of the names with a prefix hang until the returned function is called.
func (s *sites) stall(names string) (resume func()) {
	wake := make(chan struct{})
	s.onRequest(func(request string) error {
		if strings.HasPrefix(request, "GET p/default/"+names) && strings.Contains(request, "/data/") {
			<-wake
		}
		return nil
	})
	return func() { close(wake) }
}

func TestLongCopiesKeepNoNameWaitingAndHaveALag(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		for _, name := range []string{"a1", "a2", "a3", "z"} {
			s.archiveText(name, "1", name)
		}
		defer s.stall("a")()
		s.follow()
		s.awaitStep("z@1")
		if r := s.replica("a1"); r.IntervalNs == 0 || time.Duration(r.LagNs) < 20*time.Second {
			t.Errorf("a name without a step is listed as %v", r)
		}
	})
}

func TestBusyNamesStarveNoOther(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.archiveText("z", "1", "z")
		s.onRequest(func(request string) error {
			if strings.HasPrefix(request, "GET p/default/a") && strings.Contains(request, "/data/") {
				time.Sleep(checkEvery)
			}
			return nil
		})
		for round := 0; s.replica("z").GetNewest() == nil; round++ {
			if round == 8 { // That is before jobs begin to share servers.
				t.Fatal("z has had no turn")
			}
			for _, name := range []string{"a1", "a2", "a3"} {
				s.archiveText(name, fmt.Sprint(round), fmt.Sprint(round))
			}
			if round == 0 {
				s.follow()
			}
			time.Sleep(checkEvery)
		}
		s.onRequest(func(string) error { return nil })
		s.settle()
	})
}
