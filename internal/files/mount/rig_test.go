package mount

import (
	"context"
	"log/slog"
	"os"
	"os/exec"
	"testing"
	"time"

	"strake/internal/files/filestest"
	"strake/internal/files/node"
	"strake/internal/fusemount"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/internal/task"
)

// twoMounts returns a directory with two mounts of one file system: a, and b, which caches names
// for an hour.
func twoMounts(t *testing.T) (dir string) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		skiptest.Missing(t, "it needs /dev/fuse and root")
	}
	dir = t.TempDir()
	cell, quiet := filestest.New(t, 64<<20), slog.New(slog.DiscardHandler)
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	for path, cacheNames := range map[string]time.Duration{dir + "/a": 0, dir + "/b": time.Hour} {
		fs, err := node.Open(t.Context(), node.Config{RT: task.Real, Log: quiet, Cell: cell, Name: name})
		must(t, err)
		m, err := Start(fs, path, Options{Options: fusemount.Options{Name: "fs", Logger: quiet, Writable: true}, CacheNames: cacheNames})
		must(t, err)
		t.Cleanup(func() {
			must(t, m.Unmount())
			ended, cancel := context.WithCancel(context.Background()) // The name server has stopped with the test.
			cancel()
			_ = fs.Close(ended)
			<-m.Done()
		})
	}
	return dir
}

// prelude begins each script of runScripts. A script makes all its calls in one thread.
const prelude = `import fcntl, mmap, os, sys
os.chdir(sys.argv[1])
def write(path, text):
    with open(path, "w") as f: f.write(text)
def read(path):
    try:
        with open(path) as f: return f.read()
    except FileNotFoundError: return None
def cache(*paths):
    for path in paths: read(path), read(path)
def check(got, want): assert got == want, f"got {got!r}, want {want!r}"
`

// runScripts runs each Python script in the directory of its own twoMounts.
func runScripts(t *testing.T, scripts map[string]string) {
	if _, err := exec.LookPath("python3"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			if out, err := exec.Command("python3", "-c", prelude+script, twoMounts(t)).CombinedOutput(); err != nil {
				t.Fatalf("%v\n%s", err, out)
			}
		})
	}
}
