package mount

import (
	"bufio"
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"os/exec"
	"sync"
	"testing"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/internal/files/filestest"
	"strake/internal/files/node"
	"strake/internal/fusemount"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/internal/task"
)

// slowWrites runs a function between the arrival of a program's write and its handling.
type slowWrites struct {
	*fileSystem
	before chan func(*fuse.WriteIn)
}

func (s slowWrites) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if in.WriteFlags&fuse.WRITE_CACHE == 0 && len(s.before) > 0 {
		(<-s.before)(in)
	}
	return s.fileSystem.Write(cancel, in, data)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mountWithSlowWrites(t *testing.T) (dir string, s slowWrites) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		skiptest.Missing(t, "it needs /dev/fuse and root")
	}
	quiet := slog.New(slog.DiscardHandler)
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	fs, err := node.Open(t.Context(), node.Config{RT: task.Real, Log: quiet, Cell: filestest.New(t, 1<<20), Name: name})
	must(t, err)
	options := Options{Options: fusemount.Options{Name: "fs", Logger: quiet, Mutable: true, Writable: true}}
	s = slowWrites{newFileSystem(fs, options), make(chan func(*fuse.WriteIn), 1)}
	m, err := fusemount.Start(s, t.TempDir(), options.Options, s.ended)
	must(t, err)
	t.Cleanup(func() {
		must(t, m.Unmount())
		<-m.Done()
		ended, cancel := context.WithCancel(context.Background()) // The name server has stopped with the test.
		cancel()
		_ = fs.Close(ended)
	})
	return m.Dir(), s
}

// mapper runs statements on the shared map m of a file, in another process. It returns what each prints on one line.
func mapper(t *testing.T, path string) (run func(statement string) string) {
	if _, err := exec.LookPath("python3"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	const script = `import mmap, sys
f = open(sys.argv[1], "r+b")
m = mmap.mmap(f.fileno(), 0)
for line in sys.stdin:
    exec(line)
    print(flush=True)`
	cmd := exec.Command("python3", "-c", script, path)
	cmd.Stderr = t.Output()
	in, err := cmd.StdinPipe()
	must(t, err)
	out, err := cmd.StdoutPipe()
	must(t, err)
	must(t, cmd.Start())
	t.Cleanup(func() {
		in.Close()
		must(t, cmd.Wait())
	})
	lines := bufio.NewScanner(out)
	var mu sync.Mutex // The test and the mount take turns, but the race detector cannot see an order that the kernel keeps.
	return func(statement string) string {
		mu.Lock()
		defer mu.Unlock()
		fmt.Fprintln(in, statement)
		lines.Scan()
		return lines.Text()
	}
}

func TestAPageThatIsReadAgainDuringAWriteDoesNotHideOrUndoIt(t *testing.T) {
	page := os.Getpagesize()
	for name, test := range map[string]struct {
		length int    // of the write, which begins at byte 100
		during string // what the map does meanwhile
	}{
		"a load from the first page":  {2 * page, "m[0]"},
		"a load from the last page":   {100, "m[0]"},
		"a store into the first page": {2 * page, "m[0] = m[0]"},
		"a store into the last page":  {100, "m[0] = m[0]"},
	} {
		t.Run(name, func(t *testing.T) {
			dir, mount := mountWithSlowWrites(t)
			path, want := dir+"/f", bytes.Repeat([]byte("o"), 3*page)
			must(t, os.WriteFile(path, want, 0o644))
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			must(t, err)
			defer f.Close()
			run := mapper(t, path)
			run("m[:]") // The kernel now has the pages, so the write leaves none of them locked.

			mount.before <- func(in *fuse.WriteIn) {
				mount.kernel.Invalidate(in.NodeId, 0, 0) // as another process's stat or open can
				run(test.during)
			}
			written := bytes.Repeat([]byte("n"), test.length)
			_, err = f.WriteAt(written, 100)
			must(t, err)
			copy(want[100:], written)

			if got := run(`print(m[:].decode(), end="")`); got != string(want) {
				t.Errorf("the map shows %d of the %d new bytes", bytes.Count([]byte(got), []byte("n")), test.length)
			}
			run("m.flush()")
			if got, err := os.ReadFile(path); err != nil || !bytes.Equal(got, want) {
				t.Errorf("the file has %d of the %d new bytes: %v", bytes.Count(got, []byte("n")), test.length, err)
			}
		})
	}
}
