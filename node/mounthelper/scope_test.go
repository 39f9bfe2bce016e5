package mounthelper

import (
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestOnlyAMountInAServiceNeedsAScope(t *testing.T) {
	for groups, want := range map[string]bool{
		"0::/system.slice/autofs.service\n":                                       true,
		"4:memory:/\n1:name=systemd:/system.slice/autofs.service\n":               true,
		"0::/system.slice/home.mount\n":                                           false,
		"0::/user.slice/user-0.slice/user@0.service/app.slice/terminal.scope\n":   false,
		"4:memory:/system.slice/docker.service\n1:name=systemd:/docker/0123abc\n": false,
		"": false,
	} {
		if got := inService(groups); got != want {
			t.Errorf("%q: got %v, want %v", groups, got, want)
		}
	}
}

func TestAScopeGetsTheOptionsThatSystemdHas(t *testing.T) {
	const oom, literal = "--property=OOMPolicy=continue", "--expand-environment=no"
	for _, c := range []struct {
		version, unknown string
		oom, literal     bool
	}{
		{"258", "none", true, true},
		{"253", "*expand-environment*", true, false},
		{"252", "*expand-environment*|*OOMPolicy*", false, false},
	} {
		dir := t.TempDir()
		script := "#!/bin/sh\ncase \"$*\" in " + c.unknown + ") exit 1;; esac\n"
		if err := os.WriteFile(filepath.Join(dir, "systemd-run"), []byte(script), 0o755); err != nil {
			t.Fatal(err)
		}
		t.Setenv("PATH", dir)
		words := probeScope(t.Context())
		if words == nil || slices.Contains(words, oom) != c.oom || slices.Contains(words, literal) != c.literal {
			t.Errorf("systemd %s: got %q", c.version, words)
		}
	}
}
