package ctl

import (
	"encoding/json"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
)

// TestBenchHelpsItself: bench is a verb and a noun, so the table of leaves does
// not hold it.
func TestBenchHelpsItself(t *testing.T) {
	out, bad, code := run("bench", "--help")
	if code != 0 || bad != "" || !strings.Contains(out, "Examples:\n  strake bench") || strings.Contains(out, "degraded-randread-4k-qd32") || !strings.Contains(out, "but limping-*, gap-*") {
		t.Errorf("exit %d, stderr %q, stdout %q", code, bad, out)
	}
	if strings.Contains(out, "worker") {
		t.Errorf("the hidden verb is shown: %s", out)
	}
}

func TestBenchListsItsCases(t *testing.T) {
	out, bad, code := run("bench", "--list")
	if code != 0 || bad != "" || !slices.Contains(strings.Split(out, "\n"), "degraded-randread-4k-qd32") {
		t.Errorf("exit %d, stderr %q, stdout %q", code, bad, out)
	}
	text := strings.Fields(out)
	out, _, _ = run("bench", "--list", "-o", "json")
	var names []string
	if err := json.Unmarshal([]byte(out), &names); err != nil || !slices.Equal(names, text) {
		t.Errorf("JSON lists %q (%v), text lists %q", names, err, text)
	}
}

// TestBenchRefusesBeforeItStarts: wrong options cost nobody a cell.
func TestBenchRefusesBeforeItStarts(t *testing.T) {
	for _, args := range [][]string{
		{"bench", "--case", "warpread"}, {"bench", "--seconds", "0"}, {"bench", "--chunkds", "1"}, {"bench", "--clients", "0"},
		{"bench", "rebuild", "--m", "0"}, {"bench", "--tls", "--cell", "127.0.0.1:1", "--volume", "v"}, {"bench", "rebuild", "--emulate-device", "bad"},
		{"bench", "--size", "1MiB"}, {"bench", "--trace", "/nonexistent/f"}, {"bench", "interference", "--trace", "/nonexistent/f"}, {"bench", "--cell", "127.0.0.1:1"}, {"bench", "report"}, {"bench", "report", "x", "--from", "/nonexistent"},
	} {
		out, bad, code := run(append(args, "-o", "json")...)
		if code == 0 || out != "" || !strings.Contains(bad, `"kind":"`) {
			t.Errorf("%q: exit %d, stdout %q, stderr %q", args, code, out, bad)
		}
	}
}

// TestBenchReportDrawsAnOldResult goes from JSON to a page.
func TestBenchReportDrawsAnOldResult(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "out")
	out, bad, code := run("bench", "report", dir, "--from", filepath.Join("bench", "report", "testdata", "bench.json"))
	if code != 0 || !strings.Contains(out, "report.html") {
		t.Fatalf("exit %d, stdout %q, stderr %q", code, out, bad)
	}
	page, err := os.ReadFile(filepath.Join(dir, "report.html"))
	if err != nil || !strings.Contains(string(page), "<svg") {
		t.Errorf("no plot in the page: %v", err)
	}
}

func TestBenchReportRefusesAHugeFile(t *testing.T) {
	from := filepath.Join(t.TempDir(), "huge")
	must(t, os.WriteFile(from, nil, 0o644))
	must(t, os.Truncate(from, 65<<20))
	if _, bad, code := run("bench", "report", t.TempDir(), "--from", from); code != 1 || !strings.Contains(bad, "64 MiB") {
		t.Errorf("exit %d, stderr %q, want the limit", code, bad)
	}
}
