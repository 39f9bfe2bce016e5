package e2e

import (
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/ctl/bench/localcell"
)

// typist gives a function that runs a command, which must exit with a code and say something.
func typist(t *testing.T, c *localcell.Cluster) func(code int, says string, args ...string) {
	return func(code int, says string, args ...string) {
		t.Helper()
		r, err := c.Run(t.Context(), args...)
		check(t, err)
		if r.Code != code || !strings.Contains(r.Stdout+r.Stderr, says) {
			t.Fatalf("%v: %+v, want exit %d and %q", args, r, code, says)
		}
	}
}

// TestABackupBringsTheMetadataBack, by the commands that an administrator types, after
// the only metadata server was lost with its directory. More shards than parity covers have
// moved since, to servers that the backup does not know; all chunk servers keep running.
func TestABackupBringsTheMetadataBack(t *testing.T) {
	c := start(t, localcell.Options{})
	l := startLoad(t, c, "v")
	l.progress(t, 40, time.Minute)
	history := l.end(t)
	typed := typist(t, c)
	m, file := c.Metas[0], filepath.Join(t.TempDir(), "backup")
	replace(t, c, "1") // so all segments are finalized
	typed(0, "wrote "+file, "meta", "backup", file)
	typed(1, "--force", "meta", "backup", file)
	typed(1, m.Addr, "meta", "restore", file, "--dir", t.TempDir(), "--advertise", m.Addr, "--yes") // the cell is still running
	replace(t, c, "2", "3", "4")

	dir := filepath.Join(c.Dir(), m.Name)
	check(t, m.Kill())
	check(t, os.RemoveAll(dir))
	restore := []string{"meta", "restore", file, "--dir", dir, "--advertise", m.Addr}
	eventually(t, "a restore without --yes tells what it would forget", time.Minute, func() bool {
		r, err := c.Run(t.Context(), restore...)
		check(t, err)
		return r.Code != 0 && strings.Contains(r.Stderr, "would be lost")
	})
	typed(0, "restored cell", append(restore, "--yes")...)
	check(t, m.Restart())
	check(t, c.WaitStatus(t.Context(), "joined by all", func(s client.CellStatus) bool { return s.ServersUp == 10 }))
	drain(t, c, "2", "3", "4") // ends only when the state knows where their shards are
	verify(t, c, history, "v")
}

// replace moves the shards of chunk servers to as many new ones.
func replace(t *testing.T, c *localcell.Cluster, ids ...string) {
	for _, id := range ids {
		name := "successor-" + id
		dir := filepath.Join(c.Dir(), name)
		check(t, os.Mkdir(dir, 0o755))
		_, err := c.Spawn(name, localcell.Program{Args: []string{"chunkd", "serve", "--listen", "127.0.0.1:0", "--control", "127.0.0.1:0",
			"--device", dir, "--domain", "zone/rack/" + name, "--calibrate=false"}})
		check(t, err)
	}
	drain(t, c, ids...)
}

// drain drains chunk servers as soon as the cell lets it, and waits for the end.
func drain(t *testing.T, c *localcell.Cluster, ids ...string) {
	for _, id := range ids {
		eventually(t, "server "+id+" is drained", time.Minute, func() bool {
			r, err := c.Run(t.Context(), "server", "drain", id)
			check(t, err)
			if r.Code == 0 {
				r, err = c.Run(t.Context(), "server", "ls")
				check(t, err)
			}
			return regexp.MustCompile(`(?m)^` + id + ` .* drained `).MatchString(r.Stdout)
		})
	}
}

// TestOneMetadataServerOfThreeBringsTheCellBack, though the others went on without it: what
// they gave out is on the devices, and must not be given out again.
func TestOneMetadataServerOfThreeBringsTheCellBack(t *testing.T) {
	c := start(t, localcell.Options{Meta: 3})
	typed := typist(t, c)
	written := func(name string) (verified func()) {
		l := startLoad(t, c, name)
		l.progress(t, 40, time.Minute)
		history := l.end(t)
		return func() { verify(t, c, history, name) }
	}
	before := written("v")
	left, err := c.Leader(t.Context())
	check(t, err)
	lost := slices.DeleteFunc(slices.Clone(c.Metas), func(m *localcell.Process) bool { return m == left })
	dir, old := filepath.Join(c.Dir(), left.Name), filepath.Join(c.Dir(), "old")
	from := func(old string, more ...string) []string {
		return append([]string{"meta", "recover", old, "--dir", dir, "--advertise", left.Addr}, more...)
	}
	typed(1, "not a metadata server's directory", from(t.TempDir(), "--yes", "--dir", t.TempDir())...)
	typed(1, "its server is running", from(dir, "--yes", "--dir", t.TempDir())...)
	typed(1, "it is not empty", from(t.TempDir(), "--yes")...)
	check(t, left.Kill())
	check(t, os.Rename(dir, old))
	written("forgotten")
	typed(1, "the cell is still running", from(old, "--yes")...)

	for _, m := range lost {
		check(t, m.Kill())
		check(t, os.RemoveAll(filepath.Join(c.Dir(), m.Name)))
	}
	eventually(t, "without --yes it tells what it would forget", time.Minute, func() bool {
		r, err := c.Run(t.Context(), from(old)...)
		check(t, err)
		return r.Code == 1 && strings.Contains(r.Stderr, "would be lost")
	})
	typed(0, "recovered cell", from(old, "--yes")...)
	check(t, left.Restart())
	for _, m := range lost {
		check(t, m.Restart())
		typed(0, "added", "meta", "add", m.Addr)
	}
	check(t, c.WaitComplete(t.Context()))
	after := written("w")
	before()
	after()
}
