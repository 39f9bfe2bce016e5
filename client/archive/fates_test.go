package archive_test

import (
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/e2e/inprocess"
	"strake/internal/errs"
)

// recover restores the store into a new cell, and returns the content of each volume.
func (w *world) recover(pattern string, o archive.RestoreOptions) map[string]string {
	w.Helper()
	w.newCell(inprocess.Options{})
	w.must(w.store.RestoreAll(w.Context(), w.cell, pattern, o, func(r archive.Result, err error) {
		if err != nil {
			w.Error(err)
		}
	}))
	contents := map[string]string{}
	for _, name := range w.volumes() {
		contents[name] = w.read(name)
	}
	return contents
}

func (w *world) wantRecovery(pattern string, o archive.RestoreOptions, want string) {
	w.Helper()
	if got := fmt.Sprint(w.recover(pattern, o)); got != want {
		w.Errorf("restored %s, want %s", got, want)
	}
}

func TestRestoreAllFollowsVolumesThatSwapNames(t *testing.T) {
	withPolicies(t, func(w *world) {
		for _, name := range []string{"next", "prod"} { // the retired volume has the later snapshot
			w.write(name, "was "+name)
			w.set(w.policy(name, 30))
		}
		w.rename("prod", "old")
		w.rename("next", "prod")
		w.settle()
		w.wantRecovery("prod", archive.RestoreOptions{}, "map[prod:was next]")
		w.wantRecovery("next", archive.RestoreOptions{}, "map[next:was next]")
		w.wantRecovery("", archive.RestoreOptions{}, "map[old:was prod prod:was next]")
		r, err := w.store.RestoreSettings(w.Context(), w.cell, "", "s3://bucket/new")
		if err != nil || fmt.Sprint(r.Policies, r.FailedPolicies) != "[old prod] []" || strings.Contains(fmt.Sprint(r.Warnings), "remove") {
			w.Errorf("got %+v, %v", r, err)
		}

		for _, key := range w.bucket.keys("/_volumes/") { // as in the store of an earlier release
			w.bucket.set(key, nil)
		}
		w.wantRecovery("", archive.RestoreOptions{}, "map[old:was prod prod:was next]")
	})
}

func TestARenameThatLeavesANameWithoutBackupsSaysSo(t *testing.T) {
	withPolicies(t, func(w *world) {
		for _, name := range []string{"db", "next", "gold-1", "unrelated"} {
			w.write(name, "data")
		}
		w.set(w.policy("db", 5))
		w.set(w.policy("gold-*", 5))
		for _, c := range [][3]string{
			{"db", "db-old", "the name db has no backups"},
			{"next", "db", "db now has no backups"},
			{"gold-1", "plain", "keeps those settings as a policy of its own"},
			{"unrelated", "other", ""},
		} {
			if got := w.rename(c[0], c[1]); !strings.Contains(got, c[2]) || (got == "") != (c[2] == "") {
				w.Errorf("rename %s %s: got %q, want %q", c[0], c[1], got, c[2])
			}
		}
	})
}

func TestAnUndeletedVolumeGetsItsPolicyBack(t *testing.T) {
	for name, takeName := range map[string]func(w *world){
		"rename":  func(w *world) { w.write("w", "other"); w.set(w.policy("w", 2)); w.rename("w", "v") },
		"set":     func(w *world) { w.write("v", "other"); w.set(w.policy("v", 2)) },
		"pattern": func(w *world) { w.write("v", "other"); w.set(w.policy("*", 2)) },
	} {
		t.Run(name, func(t *testing.T) {
			withPolicies(t, func(w *world) {
				w.write("v", "data")
				w.set(w.policy("v", 77))
				w.must(w.cell.RemoveVolume(w.Context(), "v", false))
				takeName(w)
				w.rename("v", "elsewhere")
				w.must(second(w.cell.UndeleteVolume(w.Context(), "v", 0)))
				w.settle()
				if p, err := w.cell.Policy(w.Context(), "v"); err != nil || p.KeepArchives != 77 || p.KeepsEarlier {
					w.Errorf("got %+v, %v", p, err)
				}
			})
		})
	}
}

func TestRemovedVolumesAreMarkedAndCanBeSkipped(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("last", "data")
		w.set(w.policy("last", 5))
		w.must(w.cell.RemoveVolume(w.Context(), "last", true)) // with the store's only policy
		w.settle()
		for _, name := range []string{"kept", "undeleted"} {
			w.write(name, "data")
		}
		if !w.list("last")[0].Removed {
			w.Error("the archive of the volume that took the policy with it is not marked")
		}
		w.set(w.policy("*", 5))
		w.write("private", "it is never archived")
		w.must(w.cell.SetPolicy(w.Context(), client.Policy{Volume: "private", Every: period, Keep: 1}))
		w.must(w.cell.RemoveVolume(w.Context(), "undeleted", false))
		w.settle()
		marked := w.list("undeleted")[0].Removed
		w.must(second(w.cell.UndeleteVolume(w.Context(), "undeleted", 0)))
		w.settle()
		if list := w.bucket.snapshot()[w.bucket.keys("/_volumes/")[0]]; !marked || w.list("undeleted")[0].Removed || strings.Contains(string(list), "private") {
			w.Errorf("marked while it was removed: %v; the list of volumes: %s", marked, list)
		}
		w.wantRecovery("", archive.RestoreOptions{SkipRemoved: true}, "map[kept:data undeleted:data]")
		if r, err := w.store.RestoreSettings(w.Context(), w.cell, "", "s3://bucket/new"); err != nil || fmt.Sprint(r.RemovedVolumes, r.FailedPolicies) != "[last] []" {
			w.Errorf("got %+v, %v", r, err)
		}
		w.wantRecovery("", archive.RestoreOptions{}, "map[kept:data last:data undeleted:data]")
	})
}

func TestArchivesOfRemovedVolumesExpireOnTheirDate(t *testing.T) {
	withPolicies(t, func(w *world) {
		names := []string{"due", "later", "live", "undeletable"}
		for _, name := range names {
			w.write(name, "data")
		}
		w.set(w.policy("*", 100))
		for _, name := range without(names, []string{"live"}) {
			w.must(w.cell.RemoveVolume(w.Context(), name, name != "undeletable"))
		}
		w.settle()
		w.wantError(w.store.SetExpiry(w.Context(), w.list("live"), time.Now()), errs.InvalidArgument, "not known to be removed")
		later, due := time.Now().Add(24*time.Hour), w.archives("due")
		w.must(w.store.SetExpiry(w.Context(), append(w.list("due"), w.list("undeletable")...), time.Now()))
		w.must(w.store.SetExpiry(w.Context(), w.list("later"), later))
		others := without(w.archives(""), due)
		w.set(w.policy("*", 100)) // which has the cell review the store, as it does every hour
		w.wantKept(others)
		if len(w.archives("due")) > 0 || !slices.Equal(w.removalEvents(), due) || !w.list("later")[0].ExpiresAt.Equal(later) {
			w.Errorf("got %+v and the events %v", w.list(""), w.removalEvents())
		}
	})
}

func (w *world) keyFile() string {
	path := filepath.Join(w.TempDir(), "key")
	w.must(os.WriteFile(path, newKey(), 0o600))
	return path
}

func (w *world) storeWithKey(path string) *archive.Store {
	store := w.newStore()
	w.must(second(store.UseKeyFile(path)))
	return store
}

func TestPlaintextBesideEncryptedArchivesMustBeAskedFor(t *testing.T) {
	for _, marked := range []bool{true, false} {
		inWorld(t, func(w *world) {
			ctx := w.Context()
			for _, name := range []string{"secret@1", "secret@2", "lab/v@1", "w@1"} {
				w.tag(name, block, writes{0: random(1, block)})
			}
			w.saveStep("run", 1, 1)
			w.must(second(w.storeWithKey(w.keyFile()).Create(ctx, w.cell, "secret@1", archive.CreateOptions{})))
			if !marked { // as an earlier release leaves it
				w.bucket.set("p/_encrypted", nil)
			}
			before := w.bucket.keys("")
			for _, err := range []error{
				second(w.store.Create(ctx, w.cell, "lab/v@1", archive.CreateOptions{})),
				second(w.store.Create(ctx, w.cell, "secret@2", archive.CreateOptions{Full: true})),
				second(w.store.CreateCheckpoint(ctx, w.cell, "run", 1, archive.CreateOptions{})),
				w.evict("w@1"),
			} {
				w.wantError(err, errs.Unauthenticated, "--unencrypted")
			}
			if now := w.bucket.keys(""); !slices.Equal(now, before) {
				w.Errorf("the refusals have stored %v", without(now, before))
			}
			w.uploads("secret@2", archive.CreateOptions{Unencrypted: true})
			w.wantError(second(w.store.Create(ctx, w.cell, "w@1", archive.CreateOptions{})), errs.Unauthenticated, "--unencrypted")
		})
	}
}

func TestOnlyAPolicyThatWasPlainBeforeContinuesOnAnEncryptedPrefix(t *testing.T) {
	withPolicies(t, func(w *world) {
		ctx, key := w.Context(), w.keyFile()
		for _, name := range []string{"old", "old-secret", "new", "told"} {
			w.write(name, "data")
		}
		secret := w.policy("old-secret", 100)
		secret.KeyFile = key
		w.must(w.cell.SetPolicy(ctx, client.Policy{Volume: "old-secret", Every: period, Keep: 1}))
		w.set(w.policy("old*", 100))
		w.set(secret)
		w.nextPeriod()
		w.set(w.policy("old*", 200))
		w.wantError(second(archive.PreviewPolicy(ctx, w.cell, w.policy("new", 100))), errs.Unauthenticated, "--unencrypted")
		w.must(w.cell.SetPolicy(ctx, w.policy("new", 100))) // a program need not ask for a preview
		told := w.policy("told", 100)
		told.Unencrypted = true
		w.setAsPreviewed(told)
		w.rename("old-secret", "old-renamed")
		w.must(w.cell.RemovePolicy(ctx, "old-renamed")) // the plain pattern takes it over
		w.nextPeriod()
		plain := map[string]int{}
		for _, a := range w.list("") {
			if name, _, _ := strings.Cut(a.Name, "@"); a.Key == "" {
				plain[name]++
			}
		}
		status, err := w.cell.Status(ctx)
		warnings := fmt.Sprint(status.Warnings)
		if fmt.Sprint(plain) != "map[old:3 told:2]" || err != nil || !strings.Contains(warnings, "old*: its archives are not encrypted") || strings.Contains(warnings, "told") {
			w.Errorf("plain archives: %v; warnings: %s, %v", plain, warnings, err)
		}
	})
}

func TestEveryVerificationFailsWhereARestoreWouldMissAnObject(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx := w.Context()
		for _, name := range []string{"v@1", "w@1"} {
			w.tag(name, block, writes{0: random(1, block)})
			w.create(name)
		}
		w.saveStep("run", 1, 1)
		w.must(second(w.store.CreateCheckpoint(ctx, w.cell, "run", 1, archive.CreateOptions{})))
		objects := w.bucket.snapshot()
		for _, key := range append(w.bucket.keys("/w/"), w.bucket.keys("/run/")...) {
			w.bucket.set(key, nil)
			policy := client.Policy{Volume: "w", VerifyPercent: 1e-9}
			if strings.Contains(key, "/run/") {
				policy.Volume, policy.Checkpoints = "run", true
			}
			for form, err := range map[string]error{
				"all":    w.store.VerifyAll(ctx, "", archive.VerifyOptions{}, func(archive.Result, error) {}),
				"sample": w.store.VerifyAll(ctx, "default/", archive.VerifyOptions{Percent: 1e-9}, func(archive.Result, error) {}),
				"policy": w.store.VerifyPolicy(ctx, policy),
			} {
				if errs.KindOf(err) != errs.Corrupt {
					w.Errorf("without %s, the form %s gives %v", key, form, err)
				}
			}
			w.bucket.set(key, objects[key])
			w.intact() // which clears the records of damage
		}
		w.tag("x@1", block, writes{0: random(2, block)})
		w.wantError(second(w.refusing("PUT", ".manifest", errKilled).Create(ctx, w.cell, "x@1", archive.CreateOptions{})), errs.Unavailable, "killed")
		w.wantError(w.store.VerifyAll(ctx, "", archive.VerifyOptions{}, func(archive.Result, error) {}), errs.NotFound, "unfinished")
		w.wantError(w.store.VerifyPolicy(ctx, client.Policy{Volume: "vanished", ArchivedAt: time.Now()}), errs.Corrupt, "none of the archives")
	})
}

func TestPoliciesComeBackFromAReplica(t *testing.T) {
	withPolicies(t, func(w *world) {
		w.write("v", "data")
		w.set(w.policy("v", 5))
		for key, object := range w.bucket.snapshot() {
			w.bucket.set("replica/"+strings.TrimPrefix(key, "p/"), object)
		}
		w.store = archive.NewStore(&process{bucket: w.bucket}, "replica/")
		w.recover("", archive.RestoreOptions{})
		for _, c := range [][2]string{{"", "[] [v]"}, {"s3://bucket/new", "[v] []"}} {
			if r, err := w.store.RestoreSettings(w.Context(), w.cell, "", c[0]); err != nil || fmt.Sprint(r.Policies, r.FailedPolicies) != c[1] {
				w.Errorf("to %q: got %+v, %v", c[0], r, err)
			}
		}
	})
}
