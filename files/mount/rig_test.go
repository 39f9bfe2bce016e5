package mount

import (
	"log/slog"
	"os"
	"os/exec"
	"testing"
	"time"

	"strake/files"
	"strake/files/filestest"
	"strake/files/node"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/internal/task"
)

// withTwoMounts runs a test in a directory with two mounts of one file system: a, and b, which
// caches names for an hour.
func withTwoMounts(t *testing.T, test func(dir string)) {
	dir, cell := t.TempDir(), filestest.New(t, 64<<20)
	defer mountOn(t, cell, dir+"/a", 0)()
	defer mountOn(t, cell, dir+"/b", time.Hour)()
	test(dir)
}

func openNode(t *testing.T, cell files.Cell) *node.FS {
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	fs, err := node.Open(t.Context(), node.Config{RT: task.Real, Log: slog.New(slog.DiscardHandler), Cell: cell, Name: name})
	must(t, err)
	return fs
}

// mountOn mounts a new node. The test must unmount it while the name server still runs.
func mountOn(t *testing.T, cell files.Cell, dir string, cacheNames time.Duration) (unmount func()) {
	return mountWith(t, cell, dir, Options{CacheNames: cacheNames})
}

func mountWith(t *testing.T, cell files.Cell, dir string, o Options) (unmount func()) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		skiptest.Missing(t, "it needs /dev/fuse and root")
	}
	fs := openNode(t, cell)
	o.Name, o.Logger, o.Writable = "fs", slog.New(slog.DiscardHandler), true
	m, err := Start(fs, dir, o)
	must(t, err)
	return func() {
		must(t, m.Unmount())
		<-m.Done()
		must(t, fs.Close(t.Context()))
	}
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

// runScripts runs each Python script on two mounts of its own.
func runScripts(t *testing.T, scripts map[string]string) {
	if _, err := exec.LookPath("python3"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	for name, script := range scripts {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withTwoMounts(t, func(dir string) {
				if out, err := exec.Command("python3", "-c", prelude+script, dir).CombinedOutput(); err != nil {
					t.Fatalf("%v\n%s", err, out)
				}
			})
		})
	}
}
