package console

import (
	"bytes"
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/activity"
	"strake/e2e/inprocess"
	"strake/internal/identity"
)

func TestAnAdministratorSeesTenantsBackupsCheckpointsAccessAndAudit(t *testing.T) {
	withCell(t, inprocess.Options{TLS: true}, func(t *testing.T, cell *inprocess.Cell, admin *client.Cell) {
		ctx := t.Context()
		_, err := admin.CreateTenant(ctx, "acme", client.TenantChange{QuotaBytes: new(uint64(1 << 30)), QuotaVolumes: new(uint64(9))})
		must(t, err)
		writeVolume(t, admin, "acme/own")
		writeVolume(t, admin, "forgotten")
		must(t, admin.SetPolicy(ctx, client.Policy{Volume: "acme/", Every: time.Hour, Keep: 1, Partial: true, URL: "s3://backup/", CredentialsFile: t.TempDir() + "/missing"}))
		save, err := checkpoint.Begin(ctx, admin, "llama", 700)
		must(t, err)
		_, err = save.Commit(ctx, []int64{0}, []byte("metadata"))
		must(t, err)
		visit(t, cell, cell.PolicyOf(identity.Client, "alice", "acme")).sees("/", "Healthy|Degraded")
		v := visit(t, cell, cell.PolicyOf(identity.Admin, "root"))
		v.sees("/tenants", "2 tenants", "acme .* 64 MiB of 1 GiB 1 of 9")
		v.sees("/backups", `acme/own from acme/\* failing`, `acme/\* pattern`, "1 volume that no policy archives .* forgotten")
		v.sees("/checkpoints", "1 checkpoint", "llama 700")
		v.sees("/access", "client/alice valid acme")
		v.sees("/audit?q=createtenant", "1 recent call", "CreateTenant ok .*acme")
		v.sees("/events", "acme/own was created")
		for _, path := range []string{"/volumes", "/backups", "/events", "/audit"} {
			if page := v.text(path); strings.Contains(page, "ckpt.") {
				t.Errorf("%s shows the volumes of a checkpoint: %s", path, page)
			}
		}
	})
}

func TestThePageOfAFileSystemShowsItsOwnSize(t *testing.T) {
	f := &fixed{}
	f.One.Volume = client.VolumeInfo{ID: 7, Name: "home", Size: 64 << 30}
	f.Cell.FileSystems.Value = []client.FileSystemInfo{{ID: 7, Name: "home", Size: 5 << 30, UsedBytes: 1 << 30}}
	if got := textOf(request(f.site(t), "GET", "/volumes/home").Body.String()); !strings.Contains(got, "Kind file system Size 5 GiB Used 1 GiB") {
		t.Error(got)
	}
}

func TestTheOverviewLeavesOutTheFilesOfOtherPrograms(t *testing.T) {
	f := &fixed{}
	f.Cell.Status.At = time.Now()
	f.Cell.Status.Value = client.CellStatus{Health: "healthy", TotalBytes: 100 << 30, UsedBytes: 1 << 30, OtherBytes: 60 << 30}
	if got := textOf(request(f.site(t), "GET", "/").Body.String()); !strings.Contains(got, "Space 1 GiB of 40 GiB") {
		t.Error(got)
	}
}

func TestTheOverviewUsesTheWordsOfStatus(t *testing.T) {
	f := &fixed{}
	f.Cell.Status.At = time.Now()
	f.Cell.Status.Value = client.CellStatus{Health: "healthy", ServersUp: 3, DataBytes: 40 << 20, RoomBytes: 2 << 30, RoomGeometry: "2+1"}
	if got := textOf(request(f.site(t), "GET", "/").Body.String()); !strings.Contains(got, "40 MiB stored room for 2.0 GiB more at 2+1") {
		t.Error(got)
	}
	f.Cell.Status.Value.ServersUp = 0
	if got := textOf(request(f.site(t), "GET", "/").Body.String()); !strings.Contains(got, "Not ready") || strings.Contains(got, "Healthy") {
		t.Error(got)
	}
}

func TestBackupsShowTheirAgeAndTheLateOnesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixed{}
		for i, age := range []time.Duration{20 * time.Minute, 5 * time.Hour} {
			f.Cell.Policies.Value = append(f.Cell.Policies.Value, client.Policy{Volume: fmt.Sprint("v", i), Every: time.Hour, Keep: 2, KeepYearly: 7, URL: "s3://b/", ArchivedAt: time.Now().Add(-age)})
		}
		f.Cell.Policies.Value = append(f.Cell.Policies.Value, client.Policy{Volume: "w", EvictAfter: time.Hour, URL: "s3://b/"})
		got := textOf(request(f.site(t), "GET", "/backups").Body.String())
		if !strings.Contains(got, "v1 late 5 h 0 min 1 h 0 min 2 2, 7 yearly s3://b/ – v0 ok 20 min") || !strings.Contains(got, "w no backups") {
			t.Error(got)
		}
	})
}

func TestReplicasShowTheirLagAndTheFailingOnesFirst(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		f := &fixed{}
		f.Cell.Standbys.Value.Standbys = []activity.Standby{{Pattern: "vision/*", URL: "s3://b/", Every: 5 * time.Minute}}
		f.Cell.Standbys.Value.Replicas = []activity.Replica{
			{Name: "near", Kind: "volume", State: "following", Step: "tuesday", Lag: new(7 * time.Minute)},
			{Name: "far", Kind: "volume", State: "following", Step: "monday", Lag: new(5 * time.Hour)},
			{Name: "broken", State: activity.StandbyFailing, Problem: "<the key is missing>"},
		}
		got := textOf(request(f.site(t), "GET", "/backups").Body.String())
		if !regexp.MustCompile(`follows s3://b/ .*broken failing .*the key is missing.* far volume following 5 h 0 min monday .*near volume following 7 min`).MatchString(got) {
			t.Error(got)
		}
	})
}

func TestAFailedServerComesBeforeItsEffects(t *testing.T) {
	h := healthOf(client.CellStatus{Health: "at-risk", SegmentsDegraded: 1, Problems: []string{"a", "b", "volume v is too wide\nremove it", "chunk server 3 at 10.0.0.3:7401 is down"}})
	if !strings.Contains(h.Findings[0].Text, "is down") || strings.Contains(h.NextStep, "remove it") {
		t.Errorf("%+v", h)
	}
}

func TestLoginsAreLimitedAndLogged(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var log bytes.Buffer
		site := guard((&fixed{}).site(t), Config{Password: "the password", Logger: slog.New(slog.NewTextHandler(&log, nil))})
		try := func(from, password string, times, want int) {
			t.Helper()
			for range times {
				r, w := httptest.NewRequest("GET", "/", nil), httptest.NewRecorder()
				if r.RemoteAddr = from; password != "" {
					r.SetBasicAuth("ann", password)
				}
				if site.ServeHTTP(w, r); w.Code != want {
					t.Fatalf("%s with %q: status %d, want %d", from, password, w.Code, want)
				}
			}
		}
		try("[2001:db8::1]:1", "", 20, http.StatusUnauthorized)
		try("[2001:db8::1]:2", "a guess", 9, http.StatusUnauthorized)
		try("[2001:db8::1]:3", "the password", 3, http.StatusOK)
		try("[2001:db8::2]:4", "a guess", 1, http.StatusUnauthorized)
		try("[2001:db8::3]:5", "the password", 50, http.StatusTooManyRequests)
		try("192.0.2.1:1", "the password", 1, http.StatusOK)
		time.Sleep(time.Minute)
		try("[2001:db8::1]:6", "the password", 1, http.StatusOK)
		if text := log.String(); strings.Count(text, "login failed") != 10 || strings.Count(text, "user=ann") != 2 || strings.Contains(text, "guess") {
			t.Error(text)
		}
	})
}
