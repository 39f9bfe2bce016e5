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
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (w *world) scheduled() (names []string) {
	list, err := archive.ScheduledSnapshots(w.Context(), w.cell, "v")
	w.must(err)
	for _, s := range list {
		names = append(names, s.Name)
	}
	return names
}

func TestScheduleSurvivesTheLossOfEachLeader(t *testing.T) {
	inWorld(t, func(w *world) {
		w.newCell(inprocess.Options{Metas: 3})
		w.tag("v@mine", block, writes{0: random(1, block)})
		w.must(w.cell.SetPolicy(w.Context(), client.Policy{Volume: "v", Every: 2 * time.Second, Keep: 2}))
		for _, m := range w.servers.Metas {
			before := w.scheduled()
			w.must(m.Stop())
			w.servers.Eventually("two new snapshots have replaced the old ones", func() error {
				if now := w.scheduled(); len(now) != 2 || slices.Contains(before, now[0]) {
					return fmt.Errorf("there are %v", now)
				}
				return nil
			})
			m.Start()
		}
		w.ready("v@mine")
	})
}

func TestRetentionWaitsForArchivesAndLeavesOthers(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@auto-20200101-000000", block, writes{0: random(1, block)}) // a tag, whatever its name
		w.must(w.evict("v@auto-20200101-000000"))
		var names []string
		for day := 2; day <= 6; day++ {
			names = append(names, fmt.Sprintf("v@auto-2020010%d-000000", day))
			w.must(second(w.cell.CreateSnapshots(w.Context(), names[day-2])))
		}
		p := client.Policy{Volume: "v", Every: time.Hour, Keep: 2, KeepArchives: 3}
		for n, err := 0, error(errKilled); err != nil; n += 1 + n/2 {
			_, err = archive.ApplyPolicy(w.Context(), w.cell, p, w.killedAt(n))
			if err != nil && !errors.Is(err, errKilled) {
				w.Fatal(err)
			}
			for _, name := range names[2:] {
				if !slices.Contains(w.scheduled(), name) && !slices.Contains(w.intact(), name) {
					w.Fatalf("%s is neither on flash nor archived after a kill at request %d", name, n)
				}
			}
		}
		if got := w.intact(); !slices.Equal(w.scheduled(), names[3:]) || !slices.Equal(got[1:], names[2:]) || got[0] != "v@auto-20200101-000000" {
			w.Errorf("got the snapshots %v and the archives %v", w.scheduled(), got)
		}
	})
}

func TestOnlyUnreadTagsBecomeIdle(t *testing.T) {
	inWorld(t, func(w *world) {
		for _, name := range []string{"v@idle", "v@read", "v@open", "v@held"} {
			w.tag(name, block, writes{0: random(1, block)})
		}
		w.must(second(w.cell.HoldTag(w.Context(), "v@held", "job")))
		w.must(second(w.cell.OpenSnapshot(w.Context(), "v@open")))
		// The chunk servers' own jobs fail on the missing file, before they send anything.
		p := client.Policy{Volume: "v", URL: w.store.URL(), Endpoint: "http://127.0.0.1:1", CredentialsFile: w.TempDir() + "/missing", EvictAfter: 4 * time.Second}
		w.must(w.cell.SetPolicy(w.Context(), p))
		time.Sleep(3 * time.Second) // fake time
		vol, err := w.cell.OpenSnapshot(w.Context(), "v@read")
		w.must(err)
		w.must(vol.Close())
		time.Sleep(2500 * time.Millisecond)
		if p, err = w.cell.Policy(w.Context(), "v"); err != nil || !slices.Equal(p.IdleTags, []string{"v@idle"}) || p.Problem == "" {
			w.Fatalf("got %+v, %v; want one idle tag, and a problem", p, err)
		}
		job, err := client.Dial(w.Context(), w.servers.Config(client.Config{Owner: layout.JobOwner("archiving", "test")}))
		w.must(err)
		defer job.Close()
		w.must(second(archive.ApplyPolicy(w.Context(), job, p, w.store)))
		if !w.isEvicted("v@idle") || w.isEvicted("v@read") {
			w.Error("the wrong tags are evicted")
		}
		w.wantError(second(archive.Stage(w.Context(), w.cell, "v@idle", archive.StageOptions{Wait: true})), errs.Unauthenticated, "/missing")

		w.tag("other/v@1", block, writes{0: random(2, block)})
		w.must(w.evict("other/v@1"))
		w.wantError(second(archive.Stage(w.Context(), w.cell, "other/v@1", archive.StageOptions{})), errs.Unavailable, "no policy")
	})
}

// runPeriods takes a snapshot in each of n periods, and applies a policy that keeps one, and two archives.
func (w *world) runPeriods(n int) (names []string) {
	w.Helper()
	const every = 2 * time.Second
	for range n {
		names = append(names, "v@"+layout.ScheduledSnapshot(time.Now()))
		w.must(second(w.cell.CreateSnapshots(w.Context(), names[len(names)-1])))
		w.must(second(archive.ApplyPolicy(w.Context(), w.cell, client.Policy{Volume: "v", Every: every, Keep: 1, KeepArchives: 2}, w.store)))
		time.Sleep(every) // fake time
	}
	return names
}

func TestRetentionLeavesRestoredSnapshotsAndOtherVolumes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@mine", block, writes{0: random(1, block)})
		restored := w.runPeriods(2)[0]
		w.must(second(w.store.Restore(w.Context(), w.cell, restored, archive.RestoreOptions{})))
		w.runPeriods(1)
		_, _, err := w.cell.RollbackVolume(w.Context(), restored, false)
		w.must(err)
		old := w.runPeriods(2)
		if !slices.Equal(w.scheduled(), []string{restored, old[1]}) {
			w.Errorf("got the snapshots %v", w.scheduled())
		}
		w.must(w.cell.RemoveVolume(w.Context(), "v", true))
		w.tag("v@new", block, nil)
		if want := append(old, w.runPeriods(3)[1:]...); !slices.Equal(w.intact(), want) {
			w.Errorf("got the archives %v, want %v", w.intact(), want)
		}
	})
}

func TestPolicyStopsWhenItsVolumeIsReplaced(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@old", block, nil)
		p := client.Policy{Volume: "v", Every: time.Second, Keep: 1}
		w.must(errors.Join(w.cell.SetPolicy(w.Context(), p), w.cell.RemoveVolume(w.Context(), "v", false)))
		w.tag("v@new", block, nil)
		time.Sleep(3 * time.Second) // fake time
		if got, err := w.cell.Policy(w.Context(), "v"); err != nil || !strings.Contains(got.Problem, "another has its name") || len(w.scheduled()) > 0 {
			w.Fatalf("got %+v, %v and the snapshots %v", got, err, w.scheduled())
		}
		w.must(w.cell.SetPolicy(w.Context(), p))
		if time.Sleep(3 * time.Second); len(w.scheduled()) == 0 {
			w.Error("the new policy takes no snapshots")
		}
	})
}

func TestJobsWorkWithAChunkServersCertificate(t *testing.T) {
	inWorld(t, func(w *world) {
		w.newCell(inprocess.Options{TLS: true})
		tag := w.importDataset("v@1", random(1, block))
		w.must(w.cell.SetPolicy(w.Context(), client.Policy{Volume: "v", Every: time.Second, Keep: 1}))
		time.Sleep(5 * time.Second) // fake time
		if p, err := w.cell.Policy(w.Context(), "v"); err != nil || p.Problem != "" || len(w.scheduled()) > 2 {
			w.Fatalf("got %+v, %v and the snapshots %v", p, err, w.scheduled())
		}
		w.must(w.cell.RemovePolicy(w.Context(), "v"))
		job, err := w.janitor.Load().Dial(w.Context(), "archiving")
		w.must(err)
		defer job.Close()
		w.must(second(archive.ApplyPolicy(w.Context(), job, client.Policy{Volume: "v", Every: time.Hour, Keep: 5}, w.store)))
		w.must(second(w.store.Evict(w.Context(), job, "v@1", archive.CreateOptions{})))
		w.must(w.store.Stage(w.Context(), job, "v@1", nil))
		w.wantData("v@1", tag.Digest)
		w.must(second(w.store.Remove(w.Context(), "v@1", archive.InCell(job))))
	})
}

func TestStagingReadsOnlyTheTagsOwnTenant(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("a/v@1", block, writes{0: random(1, block)})
		w.create("a/v@1")
		w.must(w.cell.SetPolicy(w.Context(), client.Policy{Volume: "a/v", URL: w.store.URL(), Endpoint: "http://127.0.0.1:1", CredentialsFile: w.TempDir() + "/missing"}))
		for i, url := range []string{w.store.URL(), w.store.URL() + "a/", w.store.URL() + "b/../a/"} {
			tag := w.tag(fmt.Sprint("b/v@", i+1), block, writes{0: random(1, block)})
			w.must(w.cell.EvictTag(w.Context(), tag, client.Eviction{URL: url, Digest: tag.Digest}))
			w.wantError(second(archive.Stage(w.Context(), w.cell, tag.Name, archive.StageOptions{})), errs.Unavailable, "no policy")
		}
		// A job with access to the same store looks only below b/.
		w.wantError(w.store.Stage(w.Context(), w.cell, "b/v@1", nil), errs.NotFound, "no such archive")
	})
}

func TestATenantSeesThatItsOwnBackupFails(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("lab/v@1", block, writes{0: random(1, block)})
		p := client.Policy{Volume: "lab/v", Every: time.Second, Keep: 1, URL: w.store.URL(), Endpoint: "http://127.0.0.1:1", CredentialsFile: w.TempDir() + "/missing"}
		w.must(w.cell.SetPolicy(w.Context(), p))
		time.Sleep(10 * time.Second) // fake time
		for _, tenant := range []string{"", "lab", "other"} {
			cell, err := client.Dial(w.Context(), w.servers.Config(client.Config{Tenant: tenant}))
			w.must(err)
			s, err := cell.Status(w.Context())
			w.must(errors.Join(err, cell.Close()))
			if text := fmt.Sprint(s.Problems); strings.Contains(text, "lab/v is failing") != (tenant != "other") || strings.Contains(text, "/missing") != (tenant == "") {
				w.Errorf("tenant %q sees %s", tenant, text)
			}
		}
	})
}
