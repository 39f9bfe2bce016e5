package compat

import (
	"encoding/json"
	"io"
	"net/http"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"syscall"
	"testing"

	"strake/e2e/release"
)

// TestMetricsAndEventsOfTheReleaseKeepTheirNames runs the same work on a cell of each build.
// What the current cell does not show must at least be in its source.
func TestMetricsAndEventsOfTheReleaseKeepTheirNames(t *testing.T) {
	eachRelease(t, release.OldestPeer, func(t *testing.T, old baseline, current build) {
		oldSource, source := readDeclared(t, old.source), readDeclared(t, current.source)
		oldMetrics, _ := observe(t, old.binary, old)
		metrics, events := observe(t, current.binary, old)

		names := oldSource.documentedMetrics(t, old.source)
		for name, facts := range oldMetrics {
			names[name] = true
			for fact := range facts {
				if metrics[name] != nil && !metrics[name][fact] {
					t.Errorf("the metric %s no longer has the %s", name, fact)
				}
			}
		}
		for name := range names {
			if metrics[name] == nil && !source.hasMetric(name) {
				t.Errorf("the metric %s is gone", name)
			}
		}
		for name := range oldSource.events {
			if !source.events[name] {
				t.Errorf("the event %s is gone", name)
			}
		}
		for _, name := range events {
			if !source.events[name] {
				t.Errorf("the cell reports the event %s, which is not how its source names any", name)
			}
		}
		t.Logf("checked %d metrics, %d of them live, and %d events", len(names), len(oldMetrics), len(oldSource.events))
		if len(names) < 30 || len(oldMetrics) < 20 || len(oldSource.events) < 40 || len(events) < 5 {
			t.Error("too few: the metrics or events were not parsed correctly")
		}
	})
}

// observe uses a cell of `strake dev` with a release's clients. It returns the type and labels
// of each metric, and the names of the events.
func observe(t *testing.T, binary string, clients baseline) (metrics map[string]map[string]bool, events []string) {
	dir := t.TempDir()
	dev := exec.Command(binary, "dev", "--dir", dir, "--listen", "127.0.0.1:0", "--metrics", "127.0.0.1:0", "--console", "off", "-o", "json")
	dev.Stderr, dev.SysProcAttr = t.Output(), &syscall.SysProcAttr{Pdeathsig: syscall.SIGKILL}
	stdout, err := dev.StdoutPipe()
	must(t, err)
	must(t, dev.Start())
	defer func() { _, _ = dev.Process.Signal(syscall.SIGTERM), dev.Wait() }()
	var cell struct{ Cell, Metrics, Agent string }
	must(t, json.NewDecoder(stdout).Decode(&cell))

	file := filepath.Join(t.TempDir(), "data")
	must(t, os.WriteFile(file, []byte(strings.Repeat("strake", 1000)), 0o644))
	for _, line := range []string{"volume create v --size 1MiB", "volume import v " + file, "snapshot create v@s", "volume export v@s -"} {
		run(t, "", clients.binary, append(strings.Fields(line), "--cell", cell.Cell)...)
	}
	run(t, filepath.Join(clients.source, "client", "python"), "python3", "-c",
		"import strake, sys; assert strake.open('v@s', cell=strake.connect(agent=sys.argv[1])).read(6) == b'strake'", cell.Agent)
	for _, m := range eventField.FindAllStringSubmatch(run(t, "", clients.binary, "events", "-o", "json", "--cell", cell.Cell), -1) {
		events = append(events, m[1])
	}
	return scrape(t, cell.Metrics), events
}

var (
	eventField   = regexp.MustCompile(`"(?:name|event)": ?"([^"]*)"`)
	metricFamily = regexp.MustCompile(`(?m)^# TYPE (strake_\w+) (\w+)\n((?:[^#].*\n)*)`)
	metricLabel  = regexp.MustCompile(`[{,](\w+)="`)
)

func scrape(t *testing.T, url string) map[string]map[string]bool {
	reply, err := http.Get(url)
	must(t, err)
	defer reply.Body.Close()
	text, err := io.ReadAll(reply.Body)
	must(t, err)
	metrics := map[string]map[string]bool{}
	for _, family := range metricFamily.FindAllStringSubmatch(string(text), -1) {
		metrics[family[1]] = map[string]bool{"type " + family[2]: true}
		for _, label := range metricLabel.FindAllStringSubmatch(family[3], -1) {
			metrics[family[1]]["label "+label[1]] = true
		}
	}
	return metrics
}
