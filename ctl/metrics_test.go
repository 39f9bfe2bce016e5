package ctl

import (
	"context"
	"errors"
	"io"
	"log/slog"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"testing"
	"time"

	dto "github.com/prometheus/client_model/go"
	"google.golang.org/protobuf/encoding/protodelim"

	"strake/chunkd"
	"strake/client"
	"strake/ctl/devcell"
	"strake/internal/network/memnet"
	"strake/internal/porttest"
	"strake/meta"
	"strake/meta/server"
)

// freeAddress is a loopback address that nobody listens on.
func freeAddress(t *testing.T) string {
	t.Helper()
	if n, ok := testNet.(*memnet.Network); ok {
		return n.Reserve()
	}
	address, err := porttest.Reserve(t)
	must(t, err)
	return address
}

// scrape asks an endpoint as Prometheus does that takes native histograms.
func scrape(t *testing.T, address string) map[string]*dto.MetricFamily {
	t.Helper()
	r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+address+"/metrics", nil)
	must(t, err)
	r.Header.Set("Accept", "application/vnd.google.protobuf;proto=io.prometheus.client.MetricFamily;encoding=delimited")
	dial := func(ctx context.Context, _, address string) (net.Conn, error) { return policy().Dial(ctx, address) }
	reply, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(r)
	must(t, err)
	defer reply.Body.Close()
	body, err := io.ReadAll(reply.Body)
	must(t, err)
	if reply.StatusCode != http.StatusOK {
		t.Fatalf("%s: %s\n%s", address, reply.Status, body)
	}
	families, in := map[string]*dto.MetricFamily{}, &delimited{body}
	for {
		f := &dto.MetricFamily{}
		if err := protodelim.UnmarshalFrom(in, f); errors.Is(err, io.EOF) {
			return families
		} else if err != nil {
			t.Fatal(err)
		}
		families[f.GetName()] = f
	}
}

// delimited is a protodelim.Reader.
type delimited struct{ left []byte }

func (d *delimited) Read(p []byte) (int, error) {
	if len(d.left) == 0 {
		return 0, io.EOF
	}
	n := copy(p, d.left)
	d.left = d.left[n:]
	return n, nil
}

func (d *delimited) ReadByte() (byte, error) {
	var one [1]byte
	_, err := d.Read(one[:])
	return one[0], err
}

// TestAlertsNameMetricsThatAreServed: a metadata server and a chunk server with work,
// an objective and a reservation serve every metric of deploy/alerts, and the times
// come as native histograms.
func TestAlertsNameMetricsThatAreServed(t *testing.T) {
	t.Parallel()
	log, dir, metaAt, chunkAt := slog.New(slog.DiscardHandler), t.TempDir(), freeAddress(t), freeAddress(t)
	m, err := meta.Start(t.Context(), meta.Config{Policy: policy(), Listen: "127.0.0.1:0", Dir: filepath.Join(dir, "meta"), Logger: log, Metrics: metaAt,
		ShardLength: 4 << 20, Timing: server.Timing{ServerSilence: time.Second, Control: 50 * time.Millisecond}})
	must(t, err)
	t.Cleanup(func() { must(t, m.Close()) })
	for n, at := range []string{chunkAt, ""} {
		devices := filepath.Join(dir, string(rune('a'+n)))
		must(t, os.MkdirAll(devices, 0o755))
		s, err := chunkd.Start(t.Context(), chunkd.Config{Policy: policy(), Cell: m.Addr().String(), Listen: "127.0.0.1:0", Control: "127.0.0.1:0", Domain: "z/r/" + devices, Devices: []string{devices}, Metrics: at, Logger: log})
		must(t, err)
		t.Cleanup(func() { must(t, s.Close()) })
	}
	cell, err := client.Dial(t.Context(), client.Config{Network: testNet, Addresses: m.Addr().String()})
	must(t, err)
	t.Cleanup(func() { must(t, cell.Close()) })
	class, err := cell.Class(t.Context(), "training")
	must(t, err)
	class.SLO = time.Second
	_, err = cell.SetClass(t.Context(), class)
	must(t, err)
	_, err = cell.SetTenant(t.Context(), "default", client.TenantChange{QuotaStored: new(uint64(1 << 40))})
	must(t, err)
	_, err = cell.CreateVolume(t.Context(), "v", client.VolumeOptions{Size: 64 << 20, K: 1, M: 1})
	must(t, err)
	v, err := cell.Open(t.Context(), "v", client.OpenOptions{Write: true})
	must(t, err)
	t.Cleanup(func() { must(t, v.Close()) })

	patience := time.Now().Add(30 * time.Second)
	for kept := false; !kept; {
		_, err := v.WriteAt(make([]byte, 1<<20), 0)
		must(t, err)
		must(t, v.Flush(t.Context()))
		_, err = cell.Reserve(t.Context(), client.Reservation{Job: "job", Class: "training", Rate: client.Rate{Ops: 1}, TTL: time.Hour}, false)
		if kept = err == nil && scrape(t, chunkAt)["strake_slo_requests_total"] != nil; !kept && time.Now().After(patience) {
			t.Fatalf("nothing could be reserved, or no objective is judged: %v", err)
		}
	}
	chunks, served := scrape(t, chunkAt), scrape(t, metaAt)
	for name, f := range chunks {
		served[name] = f
	}
	rules, err := os.ReadFile("../deploy/alerts/strake.rules.yml")
	must(t, err)
	names := regexp.MustCompile(`\bstrake_[a-z_0-9]+`).FindAllString(string(rules), -1)
	names = slices.DeleteFunc(names, func(name string) bool { return name == "strake_docs" }) // a label
	if len(names) < 8 {
		t.Errorf("only %v in the rules", names)
	}
	// These exist only with TLS, with a policy, a standby or a quota in a file system, or on an agent.
	conditional := []string{"strake_certificate_expiry_timestamp_seconds", "strake_archive_age_seconds", "strake_archive_interval_seconds", "strake_policy_failing",
		"strake_standby_lag_seconds", "strake_standby_interval_seconds", "strake_standby_failing", "strake_fs_usage", "strake_fs_quota",
		"strake_agent_stall_seconds_total", "strake_agent_read_seconds_total"}
	for _, name := range names {
		if served[name] == nil && !slices.Contains(conditional, name) {
			t.Errorf("a rule asks for %s, which nobody serves", name)
		}
	}
	for _, name := range []string{"strake_queue_seconds", "strake_service_seconds"} {
		f := served[name]
		if f == nil {
			t.Fatalf("no %s", name)
		}
		if h := f.Metric[0].Histogram; h == nil || h.GetSampleCount() == 0 || h.Schema == nil || len(h.PositiveSpan) == 0 {
			t.Errorf("%s is no native histogram: %v", name, h)
		}
	}
}

// labelled gives the values that a label has in a family, each once.
func labelled(f *dto.MetricFamily, label string) (values []string) {
	for _, m := range f.GetMetric() {
		for _, l := range m.Label {
			if l.GetName() == label {
				values = append(values, l.GetValue())
			}
		}
	}
	slices.Sort(values)
	return slices.Compact(values)
}

func TestDevServesAllItsServersAtOneEndpoint(t *testing.T) {
	t.Parallel()
	o := devcell.Options{Dir: t.TempDir(), ReserveBytes: 4096, Chunkds: 2, Listen: "127.0.0.1:0", Metrics: "127.0.0.1:0"}
	cell, err := devcell.Start(t.Context(), o, slog.New(slog.DiscardHandler), t.Logf)
	must(t, err)
	t.Cleanup(func() { must(t, cell.Stop()) })
	served := scrape(t, cell.Metrics.Address())
	if servers := labelled(served["strake_device_width"], "server"); len(servers) != 2 || served["strake_meta_leading"] == nil {
		t.Errorf("chunk servers %v; of the metadata server: %v", servers, served["strake_meta_leading"])
	}
	refusedAll(t, cell.Address, []refusal{
		{"dev --chunkds 2 --listen 127.0.0.1:0 --metrics " + cell.Metrics.Address(), "busy", "serve metrics"},
		{"tag verify v@t --metrics " + cell.Metrics.Address(), "busy", "serve metrics"},
		{"volume import v - --metrics 0.0.0.0:0", "permission-denied", "loopback only"},
	})
}

// writerFunc looks at the world whenever a verb prints.
type writerFunc func()

func (f writerFunc) Write(p []byte) (int, error) { f(); return len(p), nil }

// TestAnExportServesItsReadsWhileItRuns, in the class that it was told or the volume's.
func TestAnExportServesItsReadsWhileItRuns(t *testing.T) {
	t.Parallel()
	cell := devTest(t, 2)
	asked(t, cell, &client.Class{}, "class", "add", "nightly")
	asked(t, cell, &client.VolumeInfo{}, "volume", "create", "v", "--size", "64KiB", "--class", "nightly")
	copyCell{t, cell}.do("volume import v " + pipeOf(t, noise(64<<10))) // an export reads no holes
	for class, want := range map[string]string{"": "nightly", "background": "background"} {
		var served map[string]*dto.MetricFamily
		at := freeAddress(t)
		args := []string{"volume", "export", "v", filepath.Join(t.TempDir(), "out"), "--metrics", at, "--class", class, "--cell", cell}
		if code := Main(args, writerFunc(func() { served = scrape(t, at) }), t.Output()); code != 0 {
			t.Fatalf("exit %d", code)
		}
		bytes := served["strake_client_bytes_total"]
		if got := slices.Concat(labelled(bytes, "class"), labelled(bytes, "op")); !slices.Equal(got, []string{want, "read"}) || bytes.Metric[0].Counter.GetValue() != 64<<10 {
			t.Fatalf("--class %q: %v", class, bytes)
		}
		if h := served["strake_client_operation_seconds"].Metric[0].Histogram; h.GetSampleCount() == 0 || len(h.PositiveSpan) == 0 {
			t.Errorf("no native histogram: %v", h)
		}
	}
	refusedAll(t, cell, []refusal{{"volume import v program.go --class fast", "invalid-argument", "nightly"}})
}
