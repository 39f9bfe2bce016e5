package install

import (
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

// The tests of this file build nothing, so they need no flag.

// The unit's commands run on fake time: each sleep adds a line to a file.
func TestTheMountUnitWaitsForTheAgentButNotForEver(t *testing.T) {
	const never = 1 << 20
	unit, err := os.ReadFile("../../deploy/systemd/strake-mount@.service")
	must(t, err)
	for _, test := range []struct{ cellAt, agentAt, want int }{{never, 0, 0}, {0, 3, 3}, {15, 40, 40}, {0, never, 30}, {never, never, 50}} {
		dir := t.TempDir()
		for name, script := range map[string]string{
			"sleep":     "echo >>clock",
			"strake":    fmt.Sprintf("[ $(wc -l <clock) -ge %d ]", test.cellAt),
			"systemctl": fmt.Sprintf("[ $(wc -l <clock) -ge %d ] && echo active || echo activating", test.agentAt),
		} {
			must(t, os.WriteFile(filepath.Join(dir, name), []byte("#!/bin/sh\n"+script), 0o755))
		}
		script := ": >clock\n"
		for line := range strings.Lines(string(unit)) {
			if command, ok := strings.CutPrefix(line, "ExecStartPre="); ok {
				script += strings.NewReplacer("$$", "$", "/usr/local/bin", dir).Replace(command)
			}
		}
		cmd := exec.Command("sh", "-ec", script)
		cmd.Dir, cmd.Env = dir, []string{"PATH=" + dir + ":" + os.Getenv("PATH")}
		out, err := cmd.CombinedOutput()
		if clock, _ := os.ReadFile(filepath.Join(dir, "clock")); err != nil || len(clock) != test.want {
			t.Errorf("%+v: %v after %d sleeps\n%s", test, err, len(clock), out)
		}
	}
}

func TestAnImageGetsTheProgramOfItsArchitecture(t *testing.T) {
	for _, arch := range []string{"amd64", "arm64"} {
		out, err := exec.Command("make", "-C", "../..", "--dry-run", "images-"+arch, "VERSION=1").CombinedOutput()
		must(t, err)
		for _, want := range []string{"GOARCH=@ ", "cp bin/linux-@/strake ", "--platform linux/@ -t strake:1-@ ", "--platform linux/@ -t strake-csi:1-@ "} {
			want = strings.ReplaceAll(want, "@", arch)
			if !strings.Contains(string(out), want) {
				t.Errorf("no %q in:\n%s", want, out)
			}
		}
	}
}

// Go lists the network interfaces over netlink. A server that cannot find its own reports no traffic on its link.
func TestUnitsAllowNetlink(t *testing.T) {
	paths, err := filepath.Glob("../../deploy/systemd/*.service")
	if err != nil || len(paths) == 0 {
		t.Fatalf("found the units %v: %v", paths, err)
	}
	for _, path := range paths {
		unit, err := os.ReadFile(path)
		must(t, err)
		for line := range strings.Lines(string(unit)) {
			if strings.HasPrefix(line, "RestrictAddressFamilies=") && !strings.Contains(line, "AF_NETLINK") {
				t.Errorf("%s has %s", path, line)
			}
		}
	}
}
