package archive_test

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/client/archive"
	"strake/client/checkpoint"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/network/memnet"
)

func TestRetentionKeepsTheLastArchiveOfEachPeriod(t *testing.T) {
	p := client.Policy{Keep: 1, KeepHourly: 3, KeepDaily: 3, KeepWeekly: 3, KeepMonthly: 3}
	var list []archive.Info
	for at := time.Date(2026, 1, 1, 0, 0, 0, 0, time.UTC); at.Month() < 5 || at.Day() < 13 || at.Hour() < 10; at = at.Add(30 * time.Minute) {
		if at.Month() != 3 { // no backups
			list = append(list, archive.Info{Name: at.Format("Mon Jan 2 15:04"), TakenAt: at, Damaged: at.YearDay() == 120 && at.Hour() == 23})
		}
		expired := archive.ExpiredOf(list, p)
		list = slices.DeleteFunc(list, func(a archive.Info) bool { return slices.Contains(expired, a) })
	}
	var got []string
	for _, a := range list {
		got = append(got, a.Name)
	}
	want := "Sat Feb 28 23:30, Thu Apr 30 22:30, Sun May 3 23:30, Sun May 10 23:30, Mon May 11 23:30, Tue May 12 23:30, Wed May 13 07:30, Wed May 13 08:30, Wed May 13 09:30"
	if strings.Join(got, ", ") != want {
		t.Errorf("got  %s\nwant %s", strings.Join(got, ", "), want)
	}
}

// covered waits until the volumes have their policies from these patterns.
func (w *world) covered(want map[string]string) {
	w.Helper()
	w.servers.Eventually("the patterns are applied", func() error {
		list, err := w.cell.Policies(w.Context())
		got := map[string]string{}
		for _, p := range list {
			if p.From != "" {
				got[p.Volume] = fmt.Sprint(p.From, " ", p.Keep)
			}
		}
		if err != nil || !maps.Equal(got, want) {
			return fmt.Errorf("got %v, %v", got, err)
		}
		return nil
	})
}

func TestPatternsCoverTodaysAndFutureVolumes(t *testing.T) {
	inWorld(t, func(w *world) {
		w.newCell(inprocess.Options{Metas: 3})
		ctx := w.Context()
		set := func(name string, keep int) {
			w.must(w.cell.SetPolicy(ctx, client.Policy{Volume: name, Every: 2 * time.Second, Keep: keep}))
		}
		for _, name := range []string{"v", "team/a", "team/gold-b", "team/own"} {
			w.must(second(w.cell.CreateVolume(ctx, name, client.VolumeOptions{Size: block})))
		}
		w.must(second(w.cell.CreateFileSystem(ctx, "team/kv", client.FileSystemOptions{Size: 64 << 20, Cache: true})))
		w.saveStep("team/run", 1, 1)
		set("team/own", 1)
		set("*/*", 2)
		set("team/", 3)
		set("team/gold-*", 4)
		w.covered(map[string]string{"v": "*/* 2", "team/a": "team/* 3", "team/gold-b": "team/gold-* 4"})
		w.wantError(w.cell.RemovePolicy(ctx, "team/a"), errs.Conflict, "policy rm 'team/*'")
		w.wantError(w.cell.SetPolicy(ctx, client.Policy{Volume: "a[1]*", Every: time.Hour, Keep: 1}), errs.InvalidArgument, "not a pattern")

		for _, m := range w.servers.Metas {
			w.must(m.Stop())
			time.Sleep(4 * time.Second)
			m.Start()
		}
		if effect, err := archive.PreviewPolicy(ctx, w.cell, client.Policy{Volume: "*/*", Every: 2 * time.Second, Keep: 1}); err != nil || effect.Snapshots < 1 || effect.Snapshots > 3 {
			w.Errorf("a lower retention for one volume: %+v, %v", effect, err)
		}
		set("team/", 5)
		if p, err := w.cell.Policy(ctx, "team/a"); err != nil || p.Keep != 5 {
			w.Errorf("right after a change of its pattern: %+v, %v", p, err)
		}
		w.must(second(w.cell.RenameVolume(ctx, "team/gold-b", "team/b")))
		w.must(w.cell.RemovePolicy(ctx, "team/own"))
		w.must(w.cell.RemoveVolume(ctx, "v", false))
		w.must(second(w.cell.CreateVolume(ctx, "v", client.VolumeOptions{Size: block})))
		w.covered(map[string]string{"v": "*/* 2", "team/a": "team/* 5", "team/b": "team/* 5", "team/own": "team/* 5"})
		time.Sleep(10 * time.Second)
		if status, err := w.cell.Status(ctx); err != nil || strings.Contains(fmt.Sprint(status.Problems, status.Warnings), "policy") || len(w.scheduled()) < 2 {
			w.Errorf("%v %v, %v; snapshots %v", status.Problems, status.Warnings, err, w.scheduled())
		}
		for _, pattern := range []string{"team/", "*/*", "team/gold-*"} {
			w.must(w.cell.RemovePolicy(ctx, pattern))
		}
		w.covered(nil)
	})
}

func (w *world) saveStep(run string, step int64, seed byte) {
	w.Helper()
	save, err := checkpoint.Begin(w.Context(), w.cell, run, step)
	w.must(err)
	vol, err := checkpoint.OpenRank(w.Context(), w.cell, save.ID(), 0, block)
	w.must(err)
	w.must(errors.Join(second(vol.WriteAt(random(seed, block), 0)), vol.Close()))
	w.must(second(save.Commit(w.Context(), []int64{block}, []byte{seed})))
	time.Sleep(time.Second)
}

func TestAPolicyArchivesTagsAndCheckpointsThroughKills(t *testing.T) {
	inWorld(t, func(w *world) {
		apply := func(p client.Policy, want ...string) {
			w.Helper()
			for n, err := 0, error(errKilled); err != nil; n += 1 + n/3 {
				if _, err = archive.ApplyPolicy(w.Context(), w.cell, p, w.killedAt(n)); err != nil && !errors.Is(err, errKilled) {
					w.Fatal(err)
				}
				w.intact()
			}
			if got := w.intact(); !slices.Equal(got, want) {
				w.Fatalf("got %v, want %v", got, want)
			}
		}
		const long = "run-with-a-name-that-is-abbreviated"
		p := client.Policy{Volume: "run*", Checkpoints: true, KeepArchives: 1}
		w.saveStep("other", 1, 1)
		w.saveStep(long, 1, 1)
		w.must(second(w.store.CreateCheckpoint(w.Context(), w.cell, long, 1, archive.CreateOptions{})))
		w.saveStep(long, 2, 2)
		w.saveStep(long, 3, 3)
		apply(p, long+"@step-1", long+"@step-2", long+"@step-3")
		w.saveStep(long, 3, 33)
		w.must(second(checkpoint.Prune(w.Context(), w.cell, long, 1)))
		apply(p, long+"@step-1", long+"@step-3")
		if c, err := w.store.OpenCheckpoint(w.Context(), long+"@step-3"); err != nil || c.Metadata[0] != 33 {
			w.Errorf("a step that was saved again: %+v, %v", c, err)
		}

		w.tag("v@a", block, writes{0: random(1, block)})
		w.tag("v@b", block, writes{0: random(2, block)})
		w.must(second(w.cell.CreateSnapshots(w.Context(), "v@plain")))
		apply(client.Policy{Volume: "v", Tags: true}, long+"@step-1", long+"@step-3", "v@a", "v@b")
	})
}

func TestSettingsComeBackWithTheData(t *testing.T) {
	inWorld(t, func(w *world) {
		ctx, quota, limit := w.Context(), uint64(7), int64(50<<20)
		w.must(second(w.cell.AddClass(ctx, client.Class{Name: "nightly", Weight: 20})))
		w.must(second(w.cell.CreateTenant(ctx, "team", client.TenantChange{QuotaVolumes: &quota, Classes: &[]string{"nightly", "background", "training"}})))
		w.must(second(w.cell.CreateVolume(ctx, "team/v", client.VolumeOptions{Size: 1 << 20, K: 1, M: 2, Class: "nightly", ReserveSpace: true})))
		w.must(second(w.cell.SetVolumeQoS(ctx, "team/v", client.QoSChange{LimitBytes: &limit})))
		p := client.Policy{Volume: "team/*", Every: 1000 * time.Hour, Keep: 2, KeepDaily: 7, URL: w.store.URL(), CredentialsFile: w.TempDir() + "/missing"}
		w.must(w.cell.SetPolicy(ctx, p))
		w.covered(map[string]string{"team/v": "team/* 2"})
		w.tag("team/v@1", 1<<20, writes{0: random(1, block)})
		w.tag("stray@1", block, nil)
		w.must(w.cell.SetPolicy(ctx, client.Policy{Volume: "stray", URL: "s3://elsewhere/", CredentialsFile: p.CredentialsFile}))
		w.create("team/v@1", "stray@1")

		w.newCell(inprocess.Options{})
		w.must(w.store.RestoreAll(ctx, w.cell, "", archive.RestoreOptions{}, func(r archive.Result, _ error) {
			if r.Warning != "" {
				w.Error(r.Warning)
			}
		}))
		for _, want := range []string{"[team] [team/*] 1", "[] [] 1"} {
			if r, err := w.store.RestoreSettings(ctx, w.cell, "", "s3://bucket/new"); err != nil || fmt.Sprint(r.Tenants, r.Policies, len(r.Warnings)) != want {
				w.Fatalf("got %+v, %v; want %s", r, err, want)
			}
		}
		v, _ := w.cell.Volume(ctx, "team/v")
		tenant, _ := w.cell.LookUpTenant(ctx, "team")
		p, _ = w.cell.Policy(ctx, "team/")
		if v.K != 1 || v.M != 2 || v.Class != "nightly" || v.Limit.Bytes != limit || v.GuaranteedBytes == 0 || tenant.QuotaVolumes != quota || p.KeepDaily != 7 || p.URL != "s3://bucket/new/" {
			w.Errorf("got %+v\n%+v\n%+v", v, tenant, p)
		}

		small := inprocess.Start(w.T, inprocess.Options{Network: memnet.New(), Chunkds: 2, Direct: true}).Dial()
		if r, err := w.store.Restore(ctx, small, "team/v@1", archive.RestoreOptions{}); err != nil || !strings.Contains(r.Warning, "geometry 1+2, class nightly") {
			w.Errorf("into a smaller cell: %+v, %v", r, err)
		}
	})
}

func TestRestoreAllNamesTheFormerNameOfARenamedVolume(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("z@1", block, writes{0: random(1, block)})
		w.must(w.cell.SetPolicy(w.Context(), client.Policy{Volume: "z", Every: 1000 * time.Hour, Keep: 1}))
		w.create("z@1")
		time.Sleep(time.Second)
		w.must(second(w.cell.RenameVolume(w.Context(), "z", "a")))
		w.create("a@1")
		w.newCell(inprocess.Options{})
		w.must(w.store.RestoreAll(w.Context(), w.cell, "", archive.RestoreOptions{}, func(archive.Result, error) {}))
		if r, err := w.store.RestoreSettings(w.Context(), w.cell, "", ""); err != nil || fmt.Sprint(r.Policies) != "[a]" || !strings.Contains(fmt.Sprint(r.Warnings), "z is a former name of a") {
			w.Errorf("%+v, %v", r, err)
		}
	})
}
