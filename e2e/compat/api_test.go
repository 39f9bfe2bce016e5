package compat

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
)

// allowedChange matches what apidiff may report.
var allowedChange = regexp.MustCompile(strings.Join([]string{
	`^- \S*Version: value changed from \d+ to \d+$`,    // a new format version
	`^- \./proto/pb\.\w+(Client|Server)\.\w+: added$`,  // a new RPC, in gRPC's generated interfaces
	`^- (\./|package strake/)(e2e|client/simclient)\b`, // the test harnesses
}, "|"))

func TestTheGoAPIOfTheReleaseStillCompiles(t *testing.T) {
	old, current := builds(t)
	for _, change := range incompatibleChanges(t, old.source, current.source) {
		t.Errorf("incompatible with the release: %s", change)
	}
}

func TestAPIDiffReportsARemovedFunction(t *testing.T) {
	builds(t)
	module := func(source string) string {
		dir := t.TempDir()
		must(t, os.Mkdir(filepath.Join(dir, "client"), 0o755))
		must(t, os.WriteFile(filepath.Join(dir, "go.mod"), []byte("module strake\ngo 1.26\n"), 0o644))
		must(t, os.WriteFile(filepath.Join(dir, "client", "a.go"), []byte("package client\n"+source), 0o644))
		return dir
	}
	got := incompatibleChanges(t, module("const Version = 1\nfunc Dial() {}"), module("const Version = 2\nfunc Connect() {}"))
	if len(got) != 1 || !strings.Contains(got[0], "Dial: removed") {
		t.Errorf("got %q, want only the removal of Dial", got)
	}
}

// incompatibleChanges runs apidiff on every importable package of two source trees.
func incompatibleChanges(t *testing.T, old, current string) (changes []string) {
	t.Helper()
	apidiff := strings.TrimSpace(run(t, "apidiff", "go", "tool", "-n", "apidiff"))
	oldAPI := filepath.Join(t.TempDir(), "old.api")
	run(t, old, apidiff, "-m", "-w", oldAPI, "strake")
	for line := range strings.Lines(run(t, current, apidiff, "-m", "-incompatible", oldAPI, "strake")) {
		if line = strings.TrimSpace(line); !allowedChange.MatchString(line) {
			changes = append(changes, line)
		}
	}
	return changes
}
