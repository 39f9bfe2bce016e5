package report_test

import (
	"bytes"
	"encoding/json"
	"flag"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"strake/ctl/bench/report"
)

var rewrite = flag.Bool("rewrite", false, "write the golden files anew")

// TestDrawingsAreGolden compares the table and the whole report of a fixed result
// with what they were when somebody looked at them.
func TestDrawingsAreGolden(t *testing.T) {
	r := fixedResult(t)
	var table bytes.Buffer
	r.Text(&table)
	path, err := report.Write(t.TempDir(), r)
	if err != nil {
		t.Fatal(err)
	}
	page, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for name, got := range map[string][]byte{"table.txt": table.Bytes(), "report.html": page} {
		golden := filepath.Join("testdata", name)
		if *rewrite {
			if err := os.WriteFile(golden, got, 0o644); err != nil {
				t.Fatal(err)
			}
			continue
		}
		want, err := os.ReadFile(golden)
		if err != nil {
			t.Fatal(err)
		}
		if !bytes.Equal(got, want) {
			t.Errorf("%s differs from what it was; look at it, then: go test ./ctl/bench -run Golden -rewrite\ngot:\n%s", name, got)
		}
	}
}

// TestReportNeedsNothingElse writes a report and looks for references to what is
// not in it.
func TestReportNeedsNothingElse(t *testing.T) {
	dir := filepath.Join(t.TempDir(), "new")
	path, err := report.Write(dir, fixedResult(t))
	if err != nil {
		t.Fatal(err)
	}
	html, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{"src=", "href=", "@import", "url(", "<script"} {
		if strings.Contains(string(html), bad) {
			t.Errorf("the report has %q", bad)
		}
	}
	var again report.Result
	raw, err := os.ReadFile(filepath.Join(dir, "bench.json"))
	if err != nil || json.Unmarshal(raw, &again) != nil || len(again.Cases) != len(fixedResult(t).Cases) {
		t.Errorf("the JSON beside it does not read back: %v", err)
	}
}

// fixedResult is a result that was measured once, for what is drawn from it.
func fixedResult(t *testing.T) *report.Result {
	t.Helper()
	raw, err := os.ReadFile(filepath.Join("testdata", "bench.json"))
	if err != nil {
		t.Fatal(err)
	}
	r := &report.Result{}
	if err := json.Unmarshal(raw, r); err != nil {
		t.Fatal(err)
	}
	return r
}
