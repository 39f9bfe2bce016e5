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
	"strake/internal/errs"
)

func (w *world) dialAs(tenant string) *client.Cell {
	cell, err := client.Dial(w.Context(), w.servers.Config(client.Config{Tenant: tenant}))
	w.must(err)
	w.Cleanup(func() { _ = cell.Close() })
	return cell
}

// brokenPolicy names a missing file, so its jobs fail before they send anything.
func (w *world) brokenPolicy(volume string) client.Policy {
	return client.Policy{Volume: volume, URL: w.store.URL(), Endpoint: "http://127.0.0.1:1", CredentialsFile: w.TempDir() + "/missing"}
}

func (w *world) awaitEvent(name string) {
	w.Helper()
	w.servers.Eventually("there is an event "+name, func() error {
		list, err := w.cell.Events(w.Context(), 0, 500)
		if err == nil && !slices.ContainsFunc(list, func(e client.Event) bool { return e.Name == name }) {
			err = errs.NotFound
		}
		return err
	})
}

func TestFailingBackupsShowInStatusAndEvents(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("v@1", block, nil)
		p := w.brokenPolicy("v")
		p.Every, p.Keep = time.Hour, 1
		w.must(w.cell.SetPolicy(w.Context(), p))
		w.awaitEvent("policy-failed")
		if s, err := w.cell.Status(w.Context()); err != nil || s.Health != "degraded" || !strings.Contains(fmt.Sprint(s.Problems), "/missing") {
			w.Errorf("got %+v, %v", s, err)
		}
		w.must(w.cell.SetPolicy(w.Context(), client.Policy{Volume: "v", Every: time.Hour, Keep: 1}))
		w.awaitEvent("policy-recovered")
		if s, err := w.cell.Status(w.Context()); err != nil || s.Health != "healthy" {
			w.Errorf("got %+v, %v", s, err)
		}
	})
}

func TestPolicySharesTheFateOfItsVolume(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("lab/v@1", block, nil)
		w.must(w.cell.SetPolicy(w.Context(), client.Policy{Volume: "lab/v", Every: time.Hour, Keep: 1}))
		want := func(n int) {
			w.Helper()
			time.Sleep(2 * time.Second) // fake time
			if list, err := w.cell.Policies(w.Context()); err != nil || len(list) != n {
				w.Fatalf("got %+v, %v; want %d", list, err, n)
			}
		}
		w.must(w.cell.RemoveVolume(w.Context(), "lab/v", false))
		want(0)
		w.must(second(w.cell.UndeleteVolume(w.Context(), "lab/v", 0)))
		want(1)
		w.must(w.cell.RemoveVolume(w.Context(), "lab/v", true))
		w.awaitEvent("policy-removed")
		w.tag("lab/v@1", block, nil)
		want(0)
	})
}

func TestPolicyArchivesASnapshotWhoseNameIsTaken(t *testing.T) {
	inWorld(t, func(w *world) {
		const name = "v@auto-19990101-000000"
		for seed := range byte(2) {
			_ = w.cell.RemoveVolume(w.Context(), "v", true) // the first time there is none
			w.tag("v@mine", block, writes{0: random(seed, block)})
			w.must(second(w.cell.CreateSnapshots(w.Context(), name)))
			for range 2 {
				w.must(second(archive.ApplyPolicy(w.Context(), w.cell, client.Policy{Volume: "v", Every: time.Hour, Keep: 1}, w.store)))
			}
			time.Sleep(time.Second) // fake time
		}
		if got := w.intact(); len(got) != 2 {
			w.Fatalf("got the archives %v, want one of each volume", got)
		}
		if want := append([]string{name}, w.runPeriods(2)...); !slices.Equal(w.intact(), want) || len(w.scheduled()) != 1 {
			w.Errorf("got the archives %v, want %v; snapshots: %v", w.intact(), want, w.scheduled())
		}
	})
}

func TestRecipientStagesASharedTagAndLearnsNoStore(t *testing.T) {
	inWorld(t, func(w *world) {
		w.tag("b/v@1", block, nil)
		w.tag("a/v@shared", block, writes{0: random(1, block)})
		w.tag("a/v@private", block, nil)
		w.must(errors.Join(second(w.cell.ShareTag(w.Context(), "a/v@shared", "b")), w.evict("a/v@shared"), w.evict("a/v@private")))
		b := w.dialAs("b")
		refused := func(err error, kind errs.Kind, text string) {
			w.Helper()
			if w.wantError(err, kind, text); strings.Contains(err.Error(), "s3://") || strings.Contains(err.Error(), "/missing") {
				w.Errorf("%q names the owner's store", err)
			}
		}
		stage := func() error {
			return second(archive.Stage(w.Context(), b, "a/v@shared", archive.StageOptions{Wait: true}))
		}
		refused(second(b.OpenSnapshot(w.Context(), "a/v@shared")), errs.Conflict, "strake stage")
		refused(stage(), errs.Unavailable, "its owner, tenant a")
		w.must(w.cell.SetPolicy(w.Context(), w.brokenPolicy("a/v")))
		refused(stage(), errs.Unauthenticated, "could not copy it")
		refused(second(b.RequestStaging(w.Context(), "a/v@private")), errs.NotFound, "no access")
	})
}

func TestDefaultsNameNeverMeansTheCallersVolume(t *testing.T) {
	inWorld(t, func(w *world) {
		w.importDataset("d@1", random(1, block))
		own := w.importDataset("lab/d@1", random(2, block))
		w.tag("v@1", block, nil)
		w.create("v@1")
		w.must(second(w.cell.ShareTag(w.Context(), "d@1", "lab")))
		lab := w.dialAs("lab")
		err := second(w.store.Evict(w.Context(), lab, "default/d@1", archive.CreateOptions{}))
		w.wantData(w.tag("lab/d@head", block, nil).Name, own.Digest)
		w.wantError(err, errs.PermissionDenied, "only its owner")
		w.wantError(second(w.store.Restore(w.Context(), lab, "default/v@1", archive.RestoreOptions{})), errs.NotFound, "--as v")
	})
}
