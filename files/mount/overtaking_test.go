package mount

import (
	"bufio"
	"bytes"
	"fmt"
	"log/slog"
	"math"
	"os"
	"os/exec"
	"sync"
	"testing"
	"time"

	"github.com/hanwen/go-fuse/v2/fuse"

	"strake/files"
	"strake/files/filestest"
	"strake/files/fusemount"
	"strake/files/node"
	"strake/internal/layout"
	"strake/internal/skiptest"
	"strake/internal/task"
)

// slowWrites runs a function between the arrival of a write and its handling.
type slowWrites struct {
	*fileSystem
	before          chan func(*fuse.WriteIn) // for a program's write
	beforeWriteBack chan func()
	openNode        func() *node.FS // returns another node of the file system
}

func (s slowWrites) Write(cancel <-chan struct{}, in *fuse.WriteIn, data []byte) (uint32, fuse.Status) {
	if in.WriteFlags&fuse.WRITE_CACHE == 0 && len(s.before) > 0 {
		in = new(*in) // The function may change it, but the reply needs the original.
		(<-s.before)(in)
	}
	if in.WriteFlags&fuse.WRITE_CACHE != 0 && len(s.beforeWriteBack) > 0 {
		(<-s.beforeWriteBack)()
	}
	return s.fileSystem.Write(cancel, in, data)
}

func must(t *testing.T, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func mountWithSlowWrites(t *testing.T, adjustments ...func(*fileSystem)) (dir string, s slowWrites) {
	if _, err := os.Stat("/dev/fuse"); err != nil || os.Geteuid() != 0 {
		skiptest.Missing(t, "it needs /dev/fuse and root")
	}
	quiet := slog.New(slog.DiscardHandler)
	name := layout.VolumeName{Tenant: filestest.Tenant, Volume: filestest.Name}
	cell := filestest.New(t, 1<<20)
	openNode := func() *node.FS {
		fs, err := node.Open(t.Context(), node.Config{RT: task.Real, Log: quiet, Cell: cell, Name: name})
		must(t, err)
		t.Cleanup(func() { _ = fs.Close(t.Context()) }) // That context and the name server have ended with the test.
		return fs
	}
	options := Options{Options: fusemount.Options{Name: "fs", Logger: quiet, Mutable: true, Writable: true, Locks: true}}
	s = slowWrites{newFileSystem(openNode(), options, realHost(options)), make(chan func(*fuse.WriteIn), 1), make(chan func(), 1), openNode}
	for _, adjust := range adjustments {
		adjust(s.fileSystem)
	}
	m, err := fusemount.Start(s, t.TempDir(), options.Options, s.ended)
	must(t, err)
	t.Cleanup(func() {
		must(t, m.Unmount())
		<-m.Done()
	})
	return m.Dir(), s
}

// mapper runs statements on the shared mapping m of a file, in another process. It returns what
// each prints on one line. The test must not have a file of the mount open yet: the child would close
// that while this process may be unable to answer.
func mapper(t *testing.T, path string) (run func(statement string) string) {
	if _, err := exec.LookPath("python3"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	const script = `import ctypes, fcntl, mmap, sys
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
		during string // what the mapping does meanwhile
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
			run := mapper(t, path)
			f, err := os.OpenFile(path, os.O_WRONLY, 0)
			must(t, err)
			defer f.Close()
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

// startWriteBack has the kernel write the mapper's pages back, as its own threads do from time to
// time. It does not wait.
const startWriteBack = "ctypes.CDLL(None).sync_file_range(f.fileno(), ctypes.c_int64(0), ctypes.c_int64(0), 2)"

// completeWriteBack is startWriteBack that waits. Unlike msync, it does not need the inode's lock.
const completeWriteBack = "ctypes.CDLL(None).sync_file_range(f.fileno(), ctypes.c_int64(0), ctypes.c_int64(0), 7)"

// holdWriteBack delays the next write-back until release is called. A correct mount waits for that
// write-back first, so it also ends by itself. handled is closed just before the mount gets it.
func (s slowWrites) holdWriteBack(t *testing.T) (release func(), handled <-chan struct{}) {
	released, done := make(chan struct{}), make(chan struct{})
	s.beforeWriteBack <- func() {
		task.WaitFor(t.Context(), task.Real, released, 200*time.Millisecond)
		close(done)
	}
	return func() { close(released) }, done
}

// mappedFile returns the path of a new file of one page, which a mapper has read.
func mappedFile(t *testing.T, dir string) (path string, run func(statement string) string) {
	path = dir + "/f"
	must(t, os.WriteFile(path, bytes.Repeat([]byte("o"), os.Getpagesize()), 0o644))
	run = mapper(t, path)
	run("m[:]")
	return path, run
}

func TestAWriteBackThatOvertakesAWriteDoesNotConflictWithAnotherNode(t *testing.T) {
	dir, mount := mountWithSlowWrites(t)
	path, run := mappedFile(t, dir)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	defer f.Close()
	run("m[0] = ord('m')")

	other := mount.openNode()
	a, err := other.Lookup(t.Context(), files.RootInode, "f")
	must(t, err)
	h, err := other.OpenFound(t.Context(), a, true)
	must(t, err)
	_, err = h.WriteAt(t.Context(), []byte("xxxx"), 8)
	must(t, err)
	must(t, h.Close(t.Context()))

	mount.before <- func(in *fuse.WriteIn) {
		run(completeWriteBack)
		mount.drainQueue(in.NodeId)
	}
	_, err = f.WriteAt([]byte("wo"), 8) // Only its first byte changes the page.
	must(t, err)
	must(t, f.Sync())
	got, err := os.ReadFile(path)
	must(t, err)
	if !bytes.HasPrefix(got, []byte("mooooooowoxxo")) {
		t.Errorf("the file begins with %.13q", got)
	}
}

// The next two tests could fail only before Linux 6.16 (late-write-back).

func TestALateWriteBackOfAnOldPageDoesNotUndoAWrite(t *testing.T) {
	dir, mount := mountWithSlowWrites(t)
	path, run := mappedFile(t, dir)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	defer f.Close()
	release, _ := mount.holdWriteBack(t)
	mount.before <- func(in *fuse.WriteIn) {
		mount.kernel.Invalidate(in.NodeId, 0, 0)
		run("m[0] = ord('m'); " + startWriteBack)
	}
	_, err = f.WriteAt([]byte("w"), 1)
	must(t, err)
	release()
	if got := run(`print(m[:3].decode(), end=""); m.flush()`); got != "mwo" {
		t.Errorf("the file begins with %q", got)
	}
}

func TestAnUnlockWaitsForAWriteBackThatHasBegun(t *testing.T) {
	dir, mount := mountWithSlowWrites(t)
	_, run := mappedFile(t, dir)
	run("fcntl.lockf(f, fcntl.LOCK_EX)")
	release, handled := mount.holdWriteBack(t)
	defer release()
	run("m[0] = ord('m'); " + startWriteBack + "; fcntl.lockf(f, fcntl.LOCK_UN)")
	select {
	case <-handled:
	default:
		t.Error("the lock was released before the mount had the store")
	}
	run("m.flush()")
}

func TestAWriteWaitsForAnOldPageThatIsSlowToDrop(t *testing.T) {
	dir, mount := mountWithSlowWrites(t)
	path, run := mappedFile(t, dir)
	f, err := os.OpenFile(path, os.O_WRONLY, 0)
	must(t, err)
	defer f.Close()
	release, _ := mount.holdWriteBack(t) // The page cannot go before it is written back.
	mount.before <- func(in *fuse.WriteIn) {
		mount.kernel.Invalidate(in.NodeId, 0, 0)
		run("m[0] = ord('m')")
		// The mount now takes the read for one that the kernel has sent before the write, as it can
		// after a delay.
		in.Unique = math.MaxUint64
	}
	_, err = f.WriteAt([]byte("w"), 1)
	must(t, err)
	release()
	if got := run(`print(m[:3].decode(), end=""); m.flush()`); got != "mwo" {
		t.Errorf("the file begins with %q", got)
	}
}
