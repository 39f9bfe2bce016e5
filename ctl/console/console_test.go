package console

import (
	"archive/tar"
	"bytes"
	"context"
	"crypto/tls"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"net/http"
	"regexp"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"strake/client"
	"strake/client/dataset"
	"strake/e2e/inprocess"
	"strake/internal/call"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/internal/network/memnet"
)

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// withCell runs a test on fake time, with a real cell and an administrator's connection.
func withCell(t *testing.T, o inprocess.Options, test func(*testing.T, *inprocess.Cell, *client.Cell)) {
	t.Setenv(identity.Variable, identity.None)
	synctest.Test(t, func(t *testing.T) {
		o.Network, o.Chunkds = memnet.New(), 4
		o.Network.Latency = 50 * time.Microsecond
		cell := inprocess.Start(t, o)
		admin := cell.Dial()
		cell.WaitUp(admin, o.Chunkds)
		test(t, cell, admin)
	})
}

const visitorPassword = "correct horse battery"

// visitor reads the pages of a console.
type visitor struct {
	t    *testing.T
	cell *inprocess.Cell
	url  string
	http *http.Client
}

func visit(t *testing.T, cell *inprocess.Cell, as network.Policy) visitor {
	cfg := cell.Config(client.Config{})
	var password string
	if as.Credentials != nil { // The simulated network cannot say which user has connected.
		cfg.Credentials, password = &client.Credentials{Files: as.Credentials}, visitorPassword
	}
	c, err := Start(t.Context(), Config{Listen: "127.0.0.1:0", Cell: cfg, Password: password, Interval: time.Second, Logger: slog.New(slog.NewTextHandler(t.Output(), nil))})
	must(t, err)
	t.Cleanup(c.Close)
	dial := func(ctx context.Context, _, addr string) (net.Conn, error) { return cfg.Network.Dial(ctx, addr) }
	return visitor{t, cell, c.URL(), &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}}
}

func (v visitor) text(path string) string {
	request, err := http.NewRequest(http.MethodGet, v.url+path, nil)
	must(v.t, err)
	request.SetBasicAuth("visitor", visitorPassword)
	r, err := v.http.Do(request)
	must(v.t, err)
	defer r.Body.Close()
	page, err := io.ReadAll(r.Body)
	must(v.t, err)
	if r.StatusCode >= 500 {
		v.t.Fatalf("%s: %s", path, r.Status)
	}
	return textOf(string(page))
}

// sees waits until a page matches all the patterns, and returns its text.
func (v visitor) sees(path string, patterns ...string) (text string) {
	v.t.Helper()
	v.cell.Eventually(path, func() error {
		text = v.text(path)
		for _, p := range patterns {
			if !regexp.MustCompile(p).MatchString(text) {
				return fmt.Errorf("no %q in: %s", p, text)
			}
		}
		return nil
	})
	return text
}

// writeVolume creates a volume with 1 MiB of data.
func writeVolume(t *testing.T, cell *client.Cell, name string) {
	_, err := cell.CreateVolume(t.Context(), name, client.VolumeOptions{Size: 64 << 20})
	must(t, err)
	v, err := cell.Open(t.Context(), name, client.OpenOptions{Write: true})
	must(t, err)
	_, err = v.WriteAt(bytes.Repeat([]byte{1}, 1<<20), 0)
	must(t, errors.Join(err, v.Close()))
}

func importDataset(t *testing.T, cell *client.Cell, name string, files int) {
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	for i := range files {
		must(t, w.WriteHeader(&tar.Header{Name: fmt.Sprint("file", i), Size: 1024, Mode: 0o644}))
		_, err := w.Write(make([]byte, 1024))
		must(t, err)
	}
	must(t, w.Close())
	_, err := dataset.Import(t.Context(), cell, name, dataset.ImportOptions{}, dataset.Tar("test", &archive))
	must(t, err)
}

func TestPagesShowWhatTheCellHoldsAndDoes(t *testing.T) {
	withCell(t, inprocess.Options{}, func(t *testing.T, cell *inprocess.Cell, admin *client.Cell) {
		class, err := admin.Class(t.Context(), "training")
		must(t, err)
		class.SLO = time.Second
		_, err = admin.SetClass(t.Context(), class)
		must(t, err)
		v := visit(t, cell, cell.Policy)
		v.sees("/", "Healthy", "4 up", "no requests")
		time.Sleep(5 * time.Second) // of fake time, for heartbeats to spread the objective

		// A new session knows the objective at once.
		writeVolume(t, cell.Dial(), "scratch")
		v.sees("/performance", `training: 2(\.\d)? MiB/s`, `training 1 s servers 0\.00× 0\.00× met clients 0\.00× 0\.00× met`) // 2+2 doubles the bytes
		_, err = admin.CreateTags(t.Context(), "scratch@plain")
		must(t, err)
		importDataset(t, admin, "images@v1", 2)
		v.sees("/datasets", "1 dataset ", `images 1 images@v1 .* 2 2 KiB ready`)
		importDataset(t, admin, "images@v2", 3)
		v.sees("/datasets", "1 dataset ", `images 2 images@v2 .* 3 3 KiB ready`)
		v.sees("/volumes", "2 volumes", `scratch healthy idle training 2\+2 hot 64 MiB`)
		_, err = admin.SetVolumeQoS(t.Context(), "scratch", client.QoSChange{LimitOps: new(int64(50))})
		must(t, err)
		v.sees("/volumes/scratch", "scratch@plain tag", "it has no writer", "limited to 50 ops/s")
		v.sees("/volumes/nothing", "Not found")
		_, err = admin.CreateFileSystem(t.Context(), "kv", client.FileSystemOptions{Size: 8 << 20, Cache: true})
		must(t, err)
		v.sees("/volumes", "2 volumes", "1 file system ", `kv \(cache\) healthy serving training 8 MiB 0 B`)
		v.sees("/backups", "2 volumes that no policy archives") // A cache can have none.
		v.sees("/topology", "4 servers", "leader reachable")
		v.sees("/topology/1", "Server 1", "hot up")
		v.sees("/repair", "Rebuild idle", "of 4 devices")
		v.sees("/events?q=scratch", "Volume scratch was created")
	})
}

func TestTheConsoleFollowsTheCellThroughFailures(t *testing.T) {
	withCell(t, inprocess.Options{}, func(t *testing.T, cell *inprocess.Cell, admin *client.Cell) {
		writeVolume(t, admin, "scratch")
		v := visit(t, cell, cell.Policy)
		if text := v.sees("/audit", "CreateVolume"); strings.Contains(text, "ListAccess") {
			t.Errorf("the console has caused a refusal: %s", text)
		}
		v.sees("/access", "runs without TLS")
		cell.Chunkds[0].Kill()
		v.sees("/", "Degraded", `chunk server \d at \S+ is down`, "Next step .*strake rebuild status", "1 of 4 not OK")
		v.sees("/performance", "1 server did not answer")
		v.sees("/repair", "Rebuild (waiting|held up)", "Waiting: device", "no answer")
		cell.Chunkds[1].Kill()
		v.sees("/", "Data at risk", "no redundancy left")
		cell.Chunkds[0].Restart()
		cell.Chunkds[1].Restart()
		v.sees("/", "Healthy")

		must(t, cell.Metas[0].Stop())
		v.sees("/", "Unreachable", "has not answered since", "Next step", "4 up")
		v.sees("/volumes/scratch", "has not answered since", "64 MiB", "snapshots are not available")
		late := visit(t, cell, cell.Policy)
		late.sees("/", "Unreachable", cell.Address)
		late.sees("/volumes", "has not reached the cell")
		cell.Metas[0].Start()
		v.sees("/", "Healthy")
		late.sees("/volumes", "Healthy", "scratch")
	})
}

func TestTheConsoleHasTheRightsOfItsCredentials(t *testing.T) {
	withCell(t, inprocess.Options{TLS: true}, func(t *testing.T, cell *inprocess.Cell, admin *client.Cell) {
		_, err := admin.CreateTenant(t.Context(), "acme", client.TenantChange{QuotaBytes: new(uint64(128 << 20))})
		must(t, err)
		writeVolume(t, admin, "acme/own")
		writeVolume(t, admin, "secret")
		v := visit(t, cell, cell.PolicyOf(identity.Client, "alice", "acme"))
		v.sees("/volumes", "tenant acme", "1 volume ", "acme/own")
		v.sees("/volumes/acme/own", "it has no writer")
		v.sees("/", "Healthy", "Size of volumes 64 MiB of 128 MiB 50")
		own, err := admin.Open(t.Context(), "acme/own", client.OpenOptions{Write: true})
		must(t, err)
		cell.Eventually("the overview shows the tenant's throughput", func() error {
			if _, err := own.WriteAt(make([]byte, 1), 0); err != nil || regexp.MustCompile(`Throughput [1-9]`).MatchString(v.text("/")) {
				return err
			}
			return errs.Busy
		})
		must(t, own.Close())
		v.sees("/repair", "about the whole cell")
		v.sees("/audit", "CreateVolume")
		for _, path := range paths {
			if text := v.text(path); strings.Contains(text, "secret") || strings.Contains(text, "may not") || strings.Contains(text, "Topology") {
				t.Errorf("%s shows another tenant's volume: %s", path, text)
			}
		}
		visit(t, cell, cell.PolicyOf(identity.Monitor, "prometheus")).sees("/", "No access", "monitor/prometheus may not call")

		audited := func() int {
			time.Sleep(10 * time.Second)
			entries, err := admin.Audit(t.Context(), client.AuditQuery{})
			must(t, err)
			return len(entries)
		}
		if before, after := audited(), audited(); after != before {
			t.Errorf("the consoles keep adding to the audit log: %d entries, then %d", before, after)
		}
	})
}

func TestBeyondLoopbackNeedsBothTLSAndAPassword(t *testing.T) {
	for _, cfg := range []Config{{}, {TLS: &tls.Config{}}, {Password: "secret"}, {TLS: &tls.Config{}, Password: "secret"}} {
		cfg.Listen, cfg.Cell.Network = "192.0.2.1:7480", memnet.New()
		l, err := listen(t.Context(), cfg)
		if err == nil {
			l.Close()
		}
		if secured := cfg.TLS != nil && cfg.Password != ""; secured && err != nil || !secured && errs.KindOf(err) != errs.PermissionDenied {
			t.Errorf("TLS %t, password %q: %v", cfg.TLS != nil, cfg.Password, err)
		}
	}
}

func TestTheOverviewSaysWhenOnlyTheServersMeetAnObjective(t *testing.T) {
	withCell(t, inprocess.Options{}, func(t *testing.T, cell *inprocess.Cell, admin *client.Cell) {
		class, err := admin.Class(t.Context(), "training")
		must(t, err)
		class.SLO, class.SLOBytes = time.Second, 4096
		_, err = admin.SetClass(t.Context(), class)
		must(t, err)
		writeVolume(t, admin, "v")
		time.Sleep(5 * time.Second) // of fake time, for heartbeats to spread the objective

		volume, err := cell.Dial().Open(t.Context(), "v", client.OpenOptions{}) // A new session knows the objective at once.
		must(t, err)
		defer volume.Close()
		ctx := call.Begin(t.Context(), time.Now().Add(-time.Minute))
		n, err := volume.ReadAtContext(ctx, make([]byte, 4096), 0)
		call.End(ctx, n, err)
		visit(t, cell, network.Policy{}).sees("/", `met only here clients \S+ \S+ missed`, "only the servers meet the objective of training")
	})
}

func TestTheOverviewSaysThatARestartedServerLostItsCounts(t *testing.T) {
	withCell(t, inprocess.Options{}, func(t *testing.T, cell *inprocess.Cell, admin *client.Cell) {
		_, err := admin.AddClass(t.Context(), client.Class{Name: "urgent", Weight: 500, SLO: time.Second})
		must(t, err)
		const note = "a chunk server restarted"
		v := visit(t, cell, network.Policy{})
		if page := v.sees("/", "no figure"); strings.Contains(page, note) {
			t.Errorf("new servers count as restarted: %s", page)
		}
		cell.Chunkds[0].Kill()
		cell.Chunkds[0].Restart()
		v.sees("/", note)
	})
}
