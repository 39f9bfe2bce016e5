package quickstart

import (
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"strake/internal/skiptest"
)

// These units cannot start without the cell, and keep trying. A target that is ordered after one would wait for those starts.
func TestNoBootTargetWaitsForTheCell(t *testing.T) {
	if _, err := exec.LookPath("systemd-analyze"); err != nil {
		skiptest.Missing(t, "no systemd-analyze")
	}
	for _, name := range []string{"strake-attach", "strake-mount"} {
		dir, template, unit := t.TempDir(), name+"@.service", name+"@a.service"
		text, err := os.ReadFile("../../deploy/systemd/" + template)
		check(t, err)
		check(t, os.WriteFile(filepath.Join(dir, template), text, 0o644))
		wants := filepath.Join(dir, "multi-user.target.wants")
		check(t, os.Mkdir(wants, 0o755))
		check(t, os.Symlink("../"+template, filepath.Join(wants, unit)))

		verify := exec.Command("systemd-analyze", "verify", "--man=no", "multi-user.target", unit)
		verify.Env = append(os.Environ(), "SYSTEMD_UNIT_PATH="+dir+":", "SYSTEMD_LOG_LEVEL=debug")
		dump, _ := verify.Output() // It fails if the program is not installed.
		_, described, _ := strings.Cut(string(dump), "-> Unit "+unit)
		described, _, _ = strings.Cut(described, "-> Unit ")
		before := regexp.MustCompile(`\sBefore: \S+`).FindAllString(described, -1)
		if len(before) != 1 || !strings.HasSuffix(before[0], " shutdown.target") {
			t.Errorf("%s must be ordered before shutdown.target only, but has %q", template, before)
		}
	}
}
