package archive_test

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/internal/layout"
)

// All waits in these tests are in fake time.
const (
	period = 40 * time.Second
	// settling is long enough for the leader to notice any change, and for its jobs to finish.
	settling = 8 * time.Second
)

func (w *world) settle() { time.Sleep(settling) }

// nextPeriod waits until the policies have done the work of the next period.
func (w *world) nextPeriod() {
	time.Sleep(time.Until(time.Now().Truncate(period).Add(period + settling/2)))
}

func (w *world) periods(n int) {
	for range n {
		w.nextPeriod()
	}
}

// policy returns one that keeps a snapshot and some archives.
func (w *world) policy(name string, archives int) client.Policy {
	return client.Policy{Volume: name, Every: period, Keep: 1, KeepArchives: archives, URL: w.store.URL(), CredentialsFile: "/credentials"}
}

func (w *world) set(p client.Policy) {
	w.Helper()
	w.must(w.cell.SetPolicy(w.Context(), p))
	w.settle()
}

// write gives a volume, which it creates if necessary, a text as its content.
func (w *world) write(name, text string) {
	w.Helper()
	if _, err := w.cell.CreateVolume(w.Context(), name, client.VolumeOptions{Size: block}); !errors.Is(err, client.ErrExists) {
		w.must(err)
	}
	vol, err := w.cell.Open(w.Context(), name, client.OpenOptions{Write: true})
	w.must(err)
	w.must(errors.Join(second(vol.WriteAt(fmt.Appendf(nil, "%-*s", block, text), 0)), vol.Close()))
}

func (w *world) read(name string) string {
	w.Helper()
	vol, err := w.cell.Open(w.Context(), name, client.OpenOptions{})
	w.must(err)
	p := make([]byte, block)
	w.must(errors.Join(second(vol.ReadAt(p, 0)), vol.Close()))
	return strings.TrimSpace(string(p))
}

func (w *world) rename(from, to string) (warnings string) {
	w.Helper()
	v, err := w.cell.RenameVolume(w.Context(), from, to)
	w.must(err)
	return strings.Join(v.Warnings, "; ")
}

func (w *world) list(name string) []archive.Info {
	w.Helper()
	list, err := w.store.List(w.Context(), name)
	w.must(err)
	return list
}

func (w *world) archives(name string) (names []string) {
	w.Helper()
	for _, a := range w.list(name) {
		names = append(names, a.Name)
	}
	return names
}

// without returns the names that are not among some others.
func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}

func (w *world) wantKept(names []string) {
	w.Helper()
	if gone := without(names, w.archives("")); len(gone) > 0 || len(names) == 0 {
		w.Fatalf("of %v, these are gone: %v", names, gone)
	}
}

// removalEvents returns the archives that events name as removed.
func (w *world) removalEvents() (names []string) {
	w.Helper()
	for after := uint64(1); ; {
		events, err := w.cell.Events(w.Context(), after, 500)
		w.must(err)
		for _, e := range events {
			after = e.ID
			if name, _, _ := strings.Cut(e.Text, ":"); e.Name == "archive-removed" {
				names = append(names, name)
			}
		}
		if len(events) == 0 {
			return names
		}
	}
}

// setAsPreviewed sets a policy, and checks that exactly the archives go that its preview names.
func (w *world) setAsPreviewed(p client.Policy) (gone []string) {
	w.Helper()
	before := w.archives("")
	effect, err := archive.PreviewPolicy(w.Context(), w.cell, p)
	w.must(err)
	w.set(p)
	gone = without(before, w.archives(""))
	var named []string
	if effect.Loss != nil {
		named = effect.Loss.Archives
	}
	if !slices.Equal(gone, named) || effect.Archives != len(gone) {
		w.Fatalf("the preview counted %d and named %v, and these are gone: %v", effect.Archives, named, gone)
	}
	return gone
}

func TestAChangeOfPolicyWithoutAPreviewDeletesNothing(t *testing.T) {
	for name, c := range map[string]struct {
		first  string // the policy that keeps much
		change func(w *world)
	}{
		"its own is removed":     {"v", func(w *world) { w.must(w.cell.RemovePolicy(w.Context(), "v")) }},
		"its pattern is removed": {"v*", func(w *world) { w.must(w.cell.RemovePolicy(w.Context(), "v*")) }},
		"it is undeleted under a lower pattern": {"v*", func(w *world) {
			w.must(w.cell.RemoveVolume(w.Context(), "v", false))
			w.setAsPreviewed(w.policy("v*", 1))
			w.must(second(w.cell.UndeleteVolume(w.Context(), "v", 0)))
		}},
		"it gets its name back with a lower policy": {"v", func(w *world) {
			w.rename("v", "w")
			w.setAsPreviewed(w.policy("w", 1))
			w.rename("w", "v")
		}},
	} {
		t.Run(name, func(t *testing.T) {
			withPolicies(t, func(w *world) {
				w.write("v", "data")
				w.set(w.policy(c.first, 100))
				w.set(w.policy("*/*", 1))
				w.periods(2)
				history := w.archives("v")
				c.change(w)
				w.settle()
				w.setAsPreviewed(w.policy("*/*", 1)) // the same again, as configuration management does
				w.periods(2)
				w.wantKept(history)
				if now := slices.DeleteFunc(w.archives("v"), func(name string) bool { return !strings.HasPrefix(name, "v@") }); len(history) != 3 || len(now) != 4 {
					w.Fatalf("%v became %v, and the new policy should keep one of its own", history, now)
				}
				adopting := w.policy("v", 1)
				adopting.Adopt = true
				if gone := w.setAsPreviewed(adopting); !slices.Equal(gone, history) || len(without(gone, w.removalEvents())) > 0 {
					w.Errorf("adopting removed %v, want %v; events: %v", gone, history, w.removalEvents())
				}
			})
		})
	}
}

func TestARestoreOfTheMetadataRevivesNoLowerRetention(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("v", "data")
		w.set(w.policy("v", 1))
		restore := w.servers.BackUp(w.TempDir(), w.servers.Chunkds)
		w.set(w.policy("v", 100))
		w.periods(2)
		history := w.archives("v")
		restore()
		w.cell = w.servers.Dial()
		w.periods(3)
		w.wantKept(history)
		if now := w.archives("v"); len(history) != 3 || len(now) != 4 {
			w.Errorf("%v became %v, and the restored policy should keep one of its own", history, now)
		}
	})
}

func TestAUsersSnapshotsNeitherExpireNorSuspendBackups(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("v", "original")
		w.set(w.policy("v", 3))
		original := w.archives("v")
		w.write("v", "overwritten")
		var hers []string
		for _, at := range []time.Duration{-4 * period, -3 * period, -2 * period, -period, period} {
			hers = append(hers, "v@"+layout.ScheduledSnapshot(time.Now().Truncate(period).Add(at)))
			w.must(second(w.cell.CreateSnapshots(w.Context(), hers[len(hers)-1])))
		}
		w.create(hers[0])
		for range 4 { // neither the cell nor she can replace the period's snapshot
			w.must(w.cell.RemoveSnapshot(w.Context(), original[0]))
			time.Sleep(2 * time.Second)
			w.must(second(w.cell.CreateSnapshots(w.Context(), original[0])))
			time.Sleep(2 * time.Second)
		}
		w.nextPeriod()
		if now := w.archives("v"); len(now) != 3 || !strings.HasPrefix(string(w.exported(original[0])), "original") {
			w.Fatalf("got %v, want the original, hers, and one for the period whose name she took", now)
		}
		w.periods(3)
		w.wantKept(hers[:1])
		if gone := without(hers, w.scheduled()); len(gone) > 0 || len(w.archives("v")) != 4 {
			w.Errorf("her snapshots %v are gone; archives: %v", gone, w.archives("v"))
		}
	})
}

func TestThePreviewAllowsForTheSnapshotThatIsDue(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("v", "data")
		w.set(w.policy("v", 100))
		w.periods(2)
		w.must(w.cell.RemovePolicy(w.Context(), "v"))
		w.nextPeriod()
		yearly := w.policy("v", 1)
		yearly.KeepYearly = 5
		if gone := w.setAsPreviewed(yearly); len(gone) != 3 {
			w.Errorf("these are gone: %v", gone)
		}
	})
}

func TestRetentionCountsOnlyWhatAnEarlierReleasesPolicyMade(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("v", "data")
		// These stand for the work of an earlier release: the cell has no record of the snapshots, and the manifests name no maker.
		archiveUnmarked := func(at time.Time) string {
			name := "v@" + layout.ScheduledSnapshot(at)
			w.must(second(w.cell.CreateSnapshots(w.Context(), name)))
			w.create(name)
			key := w.bucket.keys(name[1:] + ".manifest")[0]
			w.bucket.set(key, archive.WithoutMaker(w.bucket.snapshot()[key]))
			return name
		}
		var ofPolicy []string
		for range 2 {
			ofPolicy = append(ofPolicy, archiveUnmarked(time.Now().Truncate(period)))
			w.nextPeriod()
		}
		ofUser := []string{archiveUnmarked(time.Now().Add(-24 * time.Hour).Truncate(period)), archiveUnmarked(time.Now())}
		if gone := w.setAsPreviewed(w.policy("v", 1)); !slices.Equal(gone, ofPolicy) || len(without(ofUser, w.scheduled())) > 0 || len(w.scheduled()) != 3 {
			w.Errorf("these are gone: %v, want %v; snapshots: %v", gone, ofPolicy, w.scheduled())
		}
	})
}

func TestAJobStopsDeletingWhenItsPolicyIsRaised(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("v", "data")
		w.set(w.policy("v", 100))
		w.periods(2)
		stale, err := w.cell.Policy(w.Context(), "v")
		w.must(err)
		stale.KeepArchives = 1 // as a job has it that began before the retention was raised
		history := w.archives("v")
		w.must(second(archive.ApplyPolicy(w.Context(), w.cell, stale, w.store)))
		w.wantKept(history)
	})
}

func TestOverlappingPoliciesOfARunRemoveOnlyTheirOwnCheckpoints(t *testing.T) {
	withPolicies(t, func(w *world) {
		for name, keep := range map[string]int{"*/*": 1, "run": 100} {
			w.set(client.Policy{Volume: name, Checkpoints: true, KeepArchives: keep, URL: w.store.URL(), CredentialsFile: "/credentials"})
		}
		save := func(steps ...int64) {
			for _, step := range steps {
				w.saveStep("run", step, byte(step))
				w.settle()
				w.must(second(checkpoint.Prune(w.Context(), w.cell, "run", 1)))
			}
		}
		save(1, 2, 3)
		w.must(w.cell.RemovePolicy(w.Context(), "run"))
		save(4, 5, 6) // the cell still has a step when the next is archived
		if got := fmt.Sprint(w.archives("run"), w.removalEvents()); got != "[run@step-1 run@step-2 run@step-3 run@step-5 run@step-6] [run@step-4]" {
			w.Errorf("got the archives and the events %s", got)
		}
	})
}
