package archive_test

import (
	"errors"
	"fmt"
	"os"
	"slices"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/proto/pb"
)

func TestAStandbyFollowsAVolumeThroughAllThatItsSourceDoes(t *testing.T) {
	onTwoSites(t, inprocess.Options{TLS: true}, func(s *sites) {
		ctx := s.Context()
		s.follow()
		step := func(name string, mostBytes int64) {
			s.Helper()
			before := s.second.jobBytes.Load()
			s.archived(name)
			s.awaitStep(name)
			volume, _, _ := strings.Cut(name, "@")
			s.second.wantContent(volume, s.content(name))
			if moved := s.second.jobBytes.Load() - before; moved > mostBytes {
				t.Errorf("%s took %d bytes from the store, want at most %d", name, moved, mostBytes)
			}
		}
		s.change("v", 12*mib, writes{0: random(1, 9*mib)})
		step("v@first", 10*mib)
		s.change("v", 12*mib, writes{block: random(2, block), 8 * mib: nil})
		step("v@changed", mib/8)
		s.change("v", 4*mib, nil)
		step("v@shrunk", mib/4)
		s.change("v", 20*mib, writes{19 * mib: random(3, block)})
		step("v@grown", mib/8)
		s.second.wantSnapshots("v", "shrunk", "grown")

		_, _, err := s.cell.RollbackVolume(ctx, "v@shrunk", false)
		s.must(err)
		step("v@rolled-back", mib/8)
		s.change("v", 4*mib, writes{0: random(4, block)})
		s.removeArchives("v@first", "v@changed", "v@shrunk", "v@grown", "v@rolled-back")
		s.awaitProblem("v", "no longer has archives")
		s.second.wantSnapshots("v", "grown", "rolled-back")
		step("v@without-a-base", mib/2)

		s.rename("v", "w")
		step("w@renamed", mib/8)
		s.second.wantSnapshots("w", "without-a-base", "renamed")
		s.second.wantError(s.second.cell.RemoveVolume(ctx, "w", false), client.ErrReadOnly, "standby promote w")
		s.must(s.cell.RemoveVolume(ctx, "w", true))
		s.must(s.store.RecordVolumes(ctx, s.cell, ""))
		s.await("w", "notes the removal", func(r *pb.Replica) bool { return r.Gone != "" && r.IntervalNs == 0 })
		s.must(s.second.cell.RemoveVolume(ctx, "w", true))
		time.Sleep(3 * checkEvery)
		if got := s.second.volumes(); len(got) > 0 || s.replica("w") != nil {
			t.Errorf("the second cell has %v and the replica %v", got, s.replica("w"))
		}
	})
}

func TestUsersReadAndCloneAReplicaButCannotChangeIt(t *testing.T) {
	onTwoSites(t, inprocess.Options{TLS: true}, func(s *sites) {
		ctx, there := s.Context(), s.second
		tag := s.tag("vision/d@v1", mib, writes{0: random(1, mib)})
		s.change("vision/d", mib, writes{0: random(2, block)})
		s.archived("vision/d@later")
		s.change("vision/own", mib, nil)
		s.archived("vision/own@1")
		s.must(second(there.cell.CreateTenant(ctx, "vision", client.TenantChange{})))
		there.change("vision/own", mib, writes{0: random(3, block)})
		own := there.content("vision/own")
		s.follow()
		s.awaitStep("d@later")
		s.create("vision/d@v1") // A policy archives a tag only once it has its digest.
		there.servers.Eventually("the tag arrives", func() error { return second(there.cell.Snapshot(ctx, "vision/d@v1")) })
		there.wantData("vision/d@v1", tag.Digest)
		there.wantContent("vision/d", s.content("vision/d@later"))
		s.awaitProblem("own", "of its own named vision/own")
		there.wantContent("vision/own", own)

		user := there.dialAs("vision")
		s.must(second(user.CloneVolume(ctx, "d@later", "drill")))
		_, _, rollback := user.RollbackVolume(ctx, "d@v1", true)
		for _, err := range []error{
			rollback, second(user.Open(ctx, "d", client.OpenOptions{Write: true, Force: true})), second(user.CreateSnapshots(ctx, "d@mine")),
			second(user.ResizeVolume(ctx, "d", 2*mib, false)), second(user.RenameVolume(ctx, "d", "e")),
		} {
			there.wantError(err, client.ErrReadOnly, "vision/d@later")
		}
		there.wantError(user.RemoveVolume(ctx, "d", true), client.ErrReadOnly, "standby promote vision/d")
		there.wantError(user.RemoveSnapshot(ctx, "d@later"), client.ErrBusy, "needs this step")
		for tenant, want := range map[string]int{"vision": 2, "speech": 0} {
			list, err := pb.NewStandbysClient(there.dialAs(tenant).Internal().Leader()).ListStandbys(ctx, &pb.StandbyPattern{})
			if s.must(err); len(list.Replicas) != want || len(list.Standbys) > 0 || strings.Contains(list.String(), "chunk server") {
				t.Errorf("%s should see %d replicas and nothing of the store, and sees %v", tenant, want, list)
			}
		}
		there.wantError(there.cell.SetPolicy(ctx, client.Policy{Volume: "vision/d", Every: time.Hour, Keep: 1}), client.ErrReadOnly, "replica")
		s.must(there.cell.SetPolicy(ctx, client.Policy{Volume: "vision/d*", Every: checkEvery, Keep: 1}))
		time.Sleep(4 * checkEvery)
		there.wantSnapshots("vision/d", "later", "v1")

		s.must(second(s.standbys().PromoteStandby(ctx, &pb.StandbyPattern{Pattern: "*/*"})))
		s.await("d", "is promoted", func(r *pb.Replica) bool { return r.State == pb.ReplicaPromoted })
		there.wantContent("vision/d", s.content("vision/d@later"))
		there.change("vision/d", mib, writes{0: random(4, block)})
		there.servers.Eventually("the pattern covers it", func() error { return second(there.cell.Policy(ctx, "vision/d")) })
		followed := client.Policy{Volume: "*/*", Every: time.Hour, Keep: 1, URL: s.settings.Url, CredentialsFile: "/keys"}
		there.wantError(there.cell.SetPolicy(ctx, followed), client.ErrConflict, "never writes there")
	})
}

// Each round interrupts a step at another download. The source then moves on, and sometimes prunes what the standby was working from.
func TestAnInterruptedStepOfAVolumeIsNeverSeen(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		round := func(name string, seed byte) []byte {
			s.change("v", 17*mib, writes{int64(seed%2) * block: random(seed, block), 8*mib + int64(seed%3)*block: random(seed+1, block), 16 * mib: random(seed+2, block)})
			s.archived(name)
			return s.content(name)
		}
		whole := round("v@0", 0)
		s.follow()
		s.awaitStep("v@0")
		for n := range 7 {
			refused := s.allowDownloads(n + 1)
			round(fmt.Sprint("v@lost-", n), byte(10*n+3))
			s.awaitProblem("v", "killed")
			if s.second.wantContent("v", whole); !refused.Load() {
				t.Fatal("the step was not interrupted")
			}
			name := fmt.Sprint("v@", n+1)
			whole = round(name, byte(10*n+7))
			if n%3 > 0 {
				s.removeArchives([]string{fmt.Sprint("v@lost-", n), fmt.Sprint("v@", n)}[n%3-1])
			}
			s.allowDownloads(1 << 30)
			s.follow()
			s.awaitStep(name)
			s.second.wantContent("v", whole)
		}
		s.allowDownloads(6)
		round("v@last", 200)
		s.awaitProblem("v", "killed")
		expect := s.promote("v")
		s.second.wantContent("v", whole)
		s.second.wantSnapshots("v", "6", expect)
		s.second.change("v", 17*mib, writes{0: random(1, block)})
	})
}

// A job that hangs keeps its lease and its buffers. It must do no harm when it wakes after its successor, or after the promotion.
func TestAJobThatOutlivesItsLeaderChangesNothing(t *testing.T) {
	onTwoSites(t, inprocess.Options{Metas: 3}, func(s *sites) {
		s.change("v", mib, writes{0: random(1, block)})
		s.archived("v@1")
		s.follow()
		s.awaitStep("v@1")
		hangs, wake := new(atomic.Bool), make(chan struct{})
		s.onRequest(func(request string) error {
			if strings.Contains(request, "/data/") && hangs.CompareAndSwap(false, true) {
				<-wake
			}
			return nil
		})
		s.change("v", mib, writes{0: random(2, block)})
		s.archived("v@2")
		s.await("v", "begins a step", func(*pb.Replica) bool { return hangs.Load() })
		s.change("v", mib, writes{0: random(3, block)})
		s.archived("v@3")
		for _, m := range s.second.servers.Metas { // One of them is the leader.
			s.must(m.Stop())
			time.Sleep(2 * time.Second)
			m.Start()
			time.Sleep(2 * time.Second)
		}
		s.awaitStep("v@3")
		s.promote("v")
		close(wake)
		time.Sleep(time.Minute)
		s.second.wantContent("v", s.content("v@3"))
		s.second.wantSnapshots("v", "1", "3")
	})
}

func TestAStandbySaysWhatKeepsItFromAStep(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		ctx, first, rotated := s.Context(), s.keyFile(), s.keyFile()
		s.store = s.storeWithKey(first)
		s.change("vision/v", 8*mib, writes{0: random(1, mib)})
		s.archived("vision/v@1")
		_, err := s.second.cell.CreateTenant(ctx, "vision", client.TenantChange{QuotaBytes: new(uint64(mib))})
		s.must(err)
		s.follow()
		s.awaitProblem("v", "--encryption-key")
		s.settings.KeyFile = first
		s.follow()
		s.awaitProblem("v", "--quota-bytes")
		s.must(second(s.second.cell.SetTenant(ctx, "vision", client.TenantChange{QuotaBytes: new(uint64(0))})))
		s.awaitStep("v@1")

		s.store = s.storeWithKey(rotated)
		s.change("vision/v", 8*mib, writes{0: random(2, block)})
		s.must(second(s.cell.CreateSnapshots(ctx, "vision/v@2")))
		s.must(second(s.store.Create(ctx, s.cell, "vision/v@2", archive.CreateOptions{Full: true})))
		s.awaitProblem("v", "add its line")
		key, err := os.ReadFile(rotated)
		s.must(errors.Join(err, os.WriteFile(first, key, 0o600)))
		s.awaitStep("v@2")
		s.second.wantContent("vision/v", s.content("vision/v@2"))

		s.onRequest(func(string) error { return errKilled })
		before := s.bucket.keys("/data/")
		s.change("vision/v", 8*mib, writes{0: random(3, block)})
		s.archived("vision/v@3")
		for _, key := range without(s.bucket.keys("/data/"), before) {
			s.bucket.set(key, flipLastByte(s.bucket.snapshot()[key]))
		}
		s.allowDownloads(1 << 30)
		s.follow()
		s.awaitProblem("v", "--full")
		status, err := s.second.cell.Status(ctx)
		if s.must(err); !strings.Contains(strings.Join(status.Warnings, "\n"), "the standby fails for 1 name, such as vision/v") {
			t.Errorf("the status has the warnings %q", status.Warnings)
		}
		s.second.wantContent("vision/v", s.content("vision/v@2"))
	})
}

func TestAFullCellKeepsItsLastStep(t *testing.T) {
	skiptest.Long(t, "it fills a cell")
	onTwoSites(t, inprocess.Options{DiskBytes: 128 * mib}, func(s *sites) {
		s.change("v", 256*mib, writes{0: random(1, mib)})
		s.archived("v@small")
		s.follow()
		s.awaitStep("v@small")
		s.change("v", 256*mib, writes{0: random(2, 256*mib)})
		s.archived("v@large")
		s.awaitProblem("v", "keep fewer steps")
		s.promote("v")
		s.second.wantContent("v", s.content("v@small"))
		s.second.servers.Within(5*time.Minute, "the space of the unfinished step is free", func() error {
			vol, err := s.second.cell.Open(s.Context(), "v", client.OpenOptions{Write: true})
			if err != nil {
				return err
			}
			return errors.Join(second(vol.WriteAt(random(3, 4*mib), 0)), vol.Close())
		})
	})
}

func TestAStandbyKeepsTheNewestCheckpointsOfARun(t *testing.T) {
	onTwoSites(t, inprocess.Options{TLS: true}, func(s *sites) {
		ctx := s.Context()
		const run = "run-with-a-name-that-is-abbreviated"
		s.second.saveStep("local", 7, 7)
		s.saveStep("local", 8, 8)
		s.must(second(s.store.CreateCheckpoint(ctx, s.cell, "local", 8, archive.CreateOptions{})))
		s.follow()
		for step := range int64(4) {
			s.saveStep(run, step, byte(step))
			s.must(second(s.store.CreateCheckpoint(ctx, s.cell, run, step, archive.CreateOptions{})))
			s.awaitStep(fmt.Sprint(run, "@step-", step))
		}
		s.awaitProblem("local", "a run of its own")
		list, err := checkpoint.List(ctx, s.second.cell, "")
		s.must(err)
		var steps []int64
		for _, c := range list {
			steps = append(steps, c.Step)
		}
		if slices.Sort(steps); !slices.Equal(steps, []int64{2, 3, 7}) {
			t.Errorf("the second cell has the steps %v", steps)
		}
		result, err := s.store.Restore(ctx, s.second.cell, run+"@step-3", archive.RestoreOptions{})
		if s.must(err); !result.Existed {
			t.Error("the checkpoint differs from its archive")
		}
		if _, err := checkpoint.Begin(ctx, s.second.cell, run, 4); errs.KindOf(err) != errs.ReadOnly {
			t.Errorf("saving to the replica: %v", err)
		}
		if _, err := checkpoint.PruneWith(ctx, s.second.cell, run, checkpoint.PruneOptions{Keep: 1, Now: true}); errs.KindOf(err) != errs.ReadOnly {
			t.Errorf("pruning the replica: %v", err)
		}
		s.promote(run)
		s.second.saveStep(run, 4, 4)
	})
}

func TestARunWithoutCheckpointsIsNoReplica(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		ctx := s.Context()
		s.saveStep("run", 1, 1)
		s.must(second(s.store.CreateCheckpoint(ctx, s.cell, "run", 1, archive.CreateOptions{})))
		s.follow()
		s.awaitStep("run@step-1")
		s.must(second(s.standbys().RemoveStandby(ctx, &pb.StandbyPattern{Pattern: s.settings.Pattern})))
		s.must(second(checkpoint.RemoveWith(ctx, s.second.cell, "run", 1, checkpoint.RemoveOptions{Now: true})))
		if r := s.replica("run"); r != nil {
			t.Errorf("the cell still lists %v", r)
		}
		s.follow()
		s.second.servers.Eventually("the checkpoint is copied again", func() error { return second(checkpoint.Open(ctx, s.second.cell, "run", 1)) })
	})
}

func TestAReplicaNeverTakesTheDataOfAnotherVolume(t *testing.T) {
	for name, replace := range map[string]func(*sites){
		"the name is used again": func(s *sites) { s.must(s.cell.RemoveVolume(s.Context(), "v", true)) },
		"the store is another cell's": func(s *sites) {
			s.removeArchives("v@1", "run@step-1")
			s.newCell(inprocess.Options{})
			s.saveStep("run", 2, 2)
			s.must(second(s.store.CreateCheckpoint(s.Context(), s.cell, "run", 2, archive.CreateOptions{SharedPrefix: true})))
			s.awaitProblem("run", "another cell")
		},
	} {
		t.Run(name, func(t *testing.T) {
			onTwoSites(t, inprocess.Options{}, func(s *sites) {
				s.change("v", mib, writes{0: random(1, block)})
				s.archived("v@1")
				s.saveStep("run", 1, 1)
				s.must(second(s.store.CreateCheckpoint(s.Context(), s.cell, "run", 1, archive.CreateOptions{})))
				want := s.content("v@1")
				s.follow()
				s.awaitStep("v@1")
				s.awaitStep("run@step-1")

				replace(s)
				s.change("v", mib, writes{0: random(2, block)})
				s.archived("v@2")
				s.awaitProblem("v", "remove the replica")
				s.second.wantContent("v", want)
				s.must(s.second.cell.RemoveVolume(s.Context(), "v", true))
				s.awaitStep("v@2")
			})
		})
	}
}

func TestAPolicyTakesNoStepForItsOwnSnapshot(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.change("v", mib, writes{0: random(1, block)})
		step := layout.ScheduledSnapshot(time.Now().Truncate(time.Hour))
		s.archived("v@" + step)
		s.follow()
		s.awaitStep("v@" + step)
		s.promote("v")
		s.second.change("v", mib, writes{0: random(2, block)})
		s.must(s.second.cell.SetPolicy(s.Context(), client.Policy{Volume: "v", Every: time.Hour, Keep: 1}))
		time.Sleep(time.Minute)
		s.second.wantSnapshots("v", step, layout.ScheduledSnapshot(time.Now().Truncate(time.Hour).Add(time.Second)))
	})
}

func TestAStepStaysWhileItIsRead(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		step := func(n int) {
			s.change("v", mib, writes{0: random(byte(n), block)})
			s.archived(fmt.Sprint("v@", n))
			s.awaitStep(fmt.Sprint("v@", n))
		}
		s.follow()
		step(1)
		reader, err := s.second.cell.Open(s.Context(), "v", client.OpenOptions{})
		s.must(err)
		for n := 2; n <= 4; n++ {
			step(n)
		}
		s.second.wantSnapshots("v", "1", "3", "4")
		s.must(reader.Close())
		step(5)
		s.second.wantSnapshots("v", "4", "5")
	})
}

func TestTheLagIsTheAgeOfTheNewestStepOfASchedule(t *testing.T) {
	onTwoSites(t, inprocess.Options{}, func(s *sites) {
		s.change("scheduled", mib, writes{0: random(1, block)})
		s.tag("dataset@v1", mib, writes{0: random(2, block)})
		s.create("dataset@v1")
		s.must(s.cell.SetPolicy(s.Context(), client.Policy{Volume: "scheduled", Every: time.Minute, Keep: 1, URL: s.settings.Url, CredentialsFile: "/keys"}))
		s.settings.EveryNs = int64(time.Minute)
		s.follow()
		r := s.await("scheduled", "has a step", func(r *pb.Replica) bool { return r.GetNewest() != nil })
		// Remove the policy between two of its jobs. An archive that is being written at that moment would
		// record no schedule, and the lag would then rightly count from the last check.
		time.Sleep(time.Until(time.Now().Truncate(time.Minute).Add(90 * time.Second)))
		s.must(s.cell.RemovePolicy(s.Context(), "scheduled"))
		time.Sleep(12 * time.Minute)
		if lag := time.Duration(s.replica("scheduled").LagNs); lag < 11*time.Minute || time.Duration(r.IntervalNs) != 2*time.Minute {
			t.Errorf("the lag is %v, and the interval %v", lag, time.Duration(r.IntervalNs))
		}
		if lag := time.Duration(s.replica("dataset").LagNs); lag > 2*time.Minute {
			t.Errorf("a dataset that has all its tags has a lag of %v", lag)
		}
		status, err := s.second.cell.Status(s.Context())
		if s.must(err); !strings.Contains(strings.Join(status.Warnings, "\n"), "behind for 1 replica: scheduled has a lag of 1") {
			t.Errorf("the status has the warnings %q", status.Warnings)
		}
	})
}
