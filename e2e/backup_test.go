package e2e

import (
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"strake/e2e/cluster"
)

// TestABackupBringsTheMetadataBack, by the commands that an administrator types, after
// the only metadata server was lost with its directory.
func TestABackupBringsTheMetadataBack(t *testing.T) {
	c := start(t, cluster.Options{})
	l := startLoad(t, c, "v")
	l.progress(t, 40, time.Minute)
	history := l.end(t)
	typed := func(code int, says string, args ...string) {
		t.Helper()
		r, err := c.Run(t.Context(), args...)
		check(t, err)
		if r.Code != code || !strings.Contains(r.Stdout+r.Stderr, says) {
			t.Fatalf("%v: %+v, want exit %d and %q", args, r, code, says)
		}
	}
	m, file := c.Metas[0], filepath.Join(t.TempDir(), "backup")
	typed(0, "wrote "+file, "meta", "backup", file)
	typed(1, "--force", "meta", "backup", file)
	typed(1, m.Addr, "meta", "restore", file, "--dir", t.TempDir(), "--advertise", m.Addr, "--yes") // the cell lives

	dir := filepath.Join(c.Dir(), m.Name)
	check(t, m.Kill())
	check(t, os.RemoveAll(dir))
	restore := []string{"meta", "restore", file, "--dir", dir, "--advertise", m.Addr}
	eventually(t, "a restore without --yes tells what it would forget", time.Minute, func() bool {
		r, err := c.Run(t.Context(), restore...)
		check(t, err)
		return r.Code != 0 && strings.Contains(r.Stderr, "would be forgotten")
	})
	typed(0, "restored cell", append(restore, "--yes")...)
	check(t, m.Restart())
	check(t, c.WaitComplete(t.Context()))
	verify(t, c, history, "v")
}
