package datasetmount

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"runtime"
	"strings"
	"sync/atomic"
	"syscall"
	"testing"
	"time"

	"strake/client"
	"strake/client/dataset"
	"strake/e2e/inprocess"
	"strake/internal/errs"
	"strake/internal/skiptest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func random(n int) []byte {
	p := make([]byte, n)
	rand.NewChaCha8([32]byte{}).Read(p)
	return p
}

// source counts the reads of a tag, and fails them on request.
type source struct {
	*client.Volume
	reads  atomic.Int64
	bytes  atomic.Int64
	broken atomic.Bool
	// While blocked is set, a read announces itself there and waits for its context.
	blocked atomic.Pointer[chan struct{}]
}

func (s *source) ReadBatch(ctx context.Context, ranges []client.Range) error {
	if s.reads.Add(1); s.broken.Load() {
		return client.ErrNotFound
	}
	if blocked := s.blocked.Load(); blocked != nil {
		select {
		case *blocked <- struct{}{}:
		default:
		}
		<-ctx.Done()
		return ctx.Err()
	}
	for _, r := range ranges {
		s.bytes.Add(int64(len(r.Buf)))
	}
	return s.Volume.ReadBatch(ctx, ranges)
}

// importTar imports an archive into a new cell. It skips the test where FUSE is unavailable.
func importTar(t testing.TB, chunkds int, write func(*tar.Writer)) (*dataset.Dataset, *source) {
	fuse, err := os.OpenFile("/dev/fuse", os.O_RDWR, 0)
	if err != nil {
		skiptest.Missing(t, "%v", err)
	}
	fuse.Close()
	if _, err := exec.LookPath("fusermount3"); err != nil && os.Geteuid() != 0 {
		skiptest.Missing(t, "%v", err)
	}
	var archive bytes.Buffer
	w := tar.NewWriter(&archive)
	write(w)
	must(t, w.Close())
	cell := inprocess.Start(t, inprocess.Options{Chunkds: chunkds, Direct: true}).Dial()
	_, err = dataset.Import(t.Context(), cell, "ds@v1", dataset.ImportOptions{}, dataset.Tar("test", &archive))
	must(t, err)
	vol, err := cell.OpenSnapshot(t.Context(), "ds@v1")
	must(t, err)
	t.Cleanup(func() { vol.Close() })
	src := &source{Volume: vol}
	d, err := dataset.Open(t.Context(), src, dataset.Options{})
	must(t, err)
	return d, src
}

var testTime = time.Unix(1_700_000_000, 0)

func addFile(w *tar.Writer, name string, data []byte) {
	w.WriteHeader(&tar.Header{Name: name, Size: int64(len(data)), Mode: 0o640, ModTime: testTime})
	w.Write(data) // Close reports an error
}

func start(t testing.TB, d *dataset.Dataset) *Mount { return startWith(t, d, Options{Name: "ds@v1"}) }

func startWith(t testing.TB, d *dataset.Dataset, o Options) *Mount {
	m, err := Start(d, filepath.Join(t.TempDir(), "new"), o)
	must(t, err)
	t.Cleanup(func() {
		must(t, m.Unmount())
		<-m.Done()
	})
	return m
}

func TestMount(t *testing.T) {
	big := random(3<<20 + 123)
	d, src := importTar(t, 2, func(w *tar.Writer) {
		for i := range 1500 { // more than one reply to READDIR holds
			addFile(w, fmt.Sprintf("many/%04d", i), fmt.Append(nil, i))
		}
		addFile(w, "many/0700.d/nested", nil)
		addFile(w, "big", big)
		addFile(w, "mapped", big[:100_000])
		addFile(w, "unread", big[:10])
		w.WriteHeader(&tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "many/0007", Mode: 0o777})
	})
	m := start(t, d)
	for name, test := range map[string]func(*testing.T, string){
		"listing": testListing, "read-only": testReadOnly,
		"data is cached": func(t *testing.T, dir string) { testCaching(t, dir, big, src) },
		"mmap":           func(t *testing.T, dir string) { testMmap(t, dir, big[:100_000]) },
		"a failed read is EIO": func(t *testing.T, dir string) {
			src.broken.Store(true)
			_, err := os.ReadFile(dir + "/unread")
			src.broken.Store(false)
			if data, _ := os.ReadFile(dir + "/unread"); !errors.Is(err, syscall.EIO) || !bytes.Equal(data, big[:10]) {
				t.Errorf("got %v, and then %x", err, data)
			}
		},
		"there are no extended attributes": func(t *testing.T, dir string) {
			n, err := syscall.Listxattr(dir+"/big", nil)
			if _, missing := syscall.Getxattr(dir+"/big", "user.a", nil); n != 0 || err != nil || missing != syscall.ENODATA {
				t.Errorf("listed %d bytes: %v; got %v", n, err, missing)
			}
		},
		"a second mount is refused": func(t *testing.T, dir string) {
			if _, err := Start(d, dir, Options{}); !errors.Is(err, client.ErrBusy) {
				t.Errorf("got %v", err)
			}
		},
	} {
		t.Run(name, func(t *testing.T) { test(t, m.Dir()) })
	}
}

// fetchedByAPageFault reads one page of the mapped file "tokens", unmounts, and returns the bytes that this fetched.
// A second page could be the last of a small window, at which older kernels fetch the next window.
func fetchedByAPageFault(t *testing.T, m *Mount, src *source) int64 {
	if _, err := exec.LookPath("python3"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	_, err := os.Stat(m.Dir() + "/tokens") // loads the index
	must(t, err)
	src.bytes.Store(0)
	const script = "import mmap, sys; f = open(sys.argv[1]); mmap.mmap(f.fileno(), 0, prot=mmap.PROT_READ)[4 << 20]"
	must(t, exec.Command("python3", "-c", script, m.Dir()+"/tokens").Run())
	must(t, m.Unmount())
	<-m.Done()
	return src.bytes.Load()
}

func TestAPageFaultFetchesLittle(t *testing.T) {
	d, src := importTar(t, 2, func(w *tar.Writer) { addFile(w, "tokens", random(8<<20)) })
	if got := fetchedByAPageFault(t, start(t, d), src); got > 256<<10 {
		t.Errorf("a read of one page fetched %d KiB", got>>10)
	}
}

func TestTheKernelsReadAheadCanBeChosen(t *testing.T) {
	d, src := importTar(t, 2, func(w *tar.Writer) { addFile(w, "tokens", random(8<<20)) })
	for _, window := range []int64{16 << 10, 1 << 20} {
		if window > 128<<10 && os.Geteuid() != 0 {
			skiptest.Missing(t, "raising the window needs root")
		}
		if got := fetchedByAPageFault(t, startWith(t, d, Options{ReadAhead: window}), src); got < window || got >= 2*window {
			t.Errorf("with a window of %d KiB, a page fault fetched %d KiB", window>>10, got>>10)
		}
	}
	for _, window := range []int64{-4096, 1000, 2 << 20} {
		if _, err := Start(d, t.TempDir(), Options{ReadAhead: window}); !errors.Is(err, errs.InvalidArgument) {
			t.Errorf("a window of %d bytes: got %v", window, err)
		}
	}
}

func TestAMountOfModelsReadsFurtherAhead(t *testing.T) {
	if os.Geteuid() != 0 {
		skiptest.Missing(t, "raising the window needs root")
	}
	d, src := importTar(t, 2, func(w *tar.Writer) {
		for name, mib := range map[string]int{"model/tokens": 5, "model/a/w.GGUF": 6, "data/tokens": 5, "data/w.safetensors": 1, "hub/tokens": 5} {
			addFile(w, name, make([]byte, mib<<20))
		}
		w.WriteHeader(&tar.Header{Name: "hub/main/w.safetensors", Typeflag: tar.TypeSymlink, Linkname: "../tokens"})
	})
	for _, c := range []struct {
		root         string
		chosen, want int64
	}{{"model", 0, 1 << 20}, {"hub", 0, 1 << 20}, {"data", 0, 256 << 10}, {"model", 16 << 10, 16 << 10}} {
		got := fetchedByAPageFault(t, startWith(t, d, Options{Root: c.root, ReadAhead: c.chosen}), src)
		if got < c.want || got >= 2*c.want {
			t.Errorf("%+v: a page fault fetched %d bytes", c, got)
		}
	}
}

func TestABlockedRequestEndsWithItsTimeoutOrItsProcess(t *testing.T) {
	d, src := importTar(t, 2, func(w *tar.Writer) { addFile(w, "f", random(1<<20)) })
	patient, impatient := start(t, d).Dir()+"/f", startWith(t, d, Options{Timeout: time.Second}).Dir()+"/f"
	_, err := os.Stat(patient) // loads the index
	must(t, err)
	blocked := make(chan struct{}, 1)
	src.blocked.Store(&blocked)
	reader := exec.Command("dd", "if="+patient, "iflag=direct", "bs=4096", "count=1")
	must(t, reader.Start())
	<-blocked
	must(t, reader.Process.Signal(syscall.SIGTERM))
	if err := reader.Wait(); err == nil {
		t.Error("the reader was not killed")
	}
	if _, err := os.ReadFile(impatient); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want EIO", err)
	}
}

// On some kernels, a child closes its parent's files while the parent's thread is still suspended.
// That thread keeps its processor, so with only one of those no request can be answered.
func TestAProgramCanStartChildrenBesideItsOwnMounts(t *testing.T) {
	d, _ := importTar(t, 2, func(w *tar.Writer) { addFile(w, "f", []byte("data")) })
	defer runtime.GOMAXPROCS(runtime.GOMAXPROCS(1))
	must(t, exec.Command("true").Run()) // Before its first child, Go probes the kernel with another one.

	t.Run("with an open file", func(t *testing.T) {
		f, err := os.Open(start(t, d).Dir() + "/f")
		must(t, err)
		defer f.Close()
		must(t, exec.Command("true").Run())
	})
	t.Run("while it mounts", func(t *testing.T) {
		ended := make(chan error)
		go func() {
			var err error
			for err == nil && t.Context().Err() == nil {
				err = exec.Command("true").Run()
			}
			ended <- err
		}()
		t.Cleanup(func() { must(t, <-ended) })
		for range 5 {
			start(t, d)
		}
	})
}

func TestADirectoryShowsTheTargetsOfLinksThatLeaveIt(t *testing.T) {
	d, _ := importTar(t, 2, func(w *tar.Writer) {
		addFile(w, "all/dog/1", []byte("woof"))
		addFile(w, "splits/train/cat/1", []byte("meow"))
		for name, target := range map[string]string{
			"all/dog/2": "../../splits/train/cat/1", "splits/train/dog": "../../all/dog", "splits/train/again": "../../all/dog",
			"splits/train/cat/2": "../../../all/dog/1", "splits/train/cat/3": "1", "splits/train/cat/4": "../../train/cat/1",
			"splits/train/up": "..", "splits/train/gone": "../none",
		} {
			w.WriteHeader(&tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target, Mode: 0o777})
		}
	})
	dir := startWith(t, d, Options{Root: "splits/train"}).Dir()
	got, err := exec.Command("bash", "-ec", `cd "$0"; find . -mindepth 1 -printf '%P:%y\n' | LC_ALL=C sort; cat cat/* dog/* again/*`, dir).CombinedOutput()
	const want = "again/1:f again/2:f again:d cat/1:f cat/2:f cat/3:l cat/4:f cat:d dog/1:f dog/2:f dog:d gone:l up:l meowwoofmeowmeowwoofmeowwoofmeow"
	if err != nil || strings.Join(strings.Fields(string(got)), " ") != want {
		t.Errorf("got %s, want %s: %v", got, want, err)
	}
	if _, err := Start(d, t.TempDir(), Options{Root: "all/dog/1"}); !errors.Is(err, client.ErrInvalidArgument) {
		t.Errorf("mounting a file gives %v", err)
	}
}

func testListing(t *testing.T, dir string) {
	for range 2 { // the second listing comes from the kernel's cache
		entries, err := os.ReadDir(dir + "/many")
		must(t, err)
		if len(entries) != 1501 || !entries[701].IsDir() || entries[1500].Name() != "1499" {
			t.Fatalf("%d entries", len(entries))
		}
	}
	info, err := os.Stat(dir + "/link")
	must(t, err)
	if data, _ := os.ReadFile(dir + "/link"); string(data) != "7" || info.Mode() != 0o640 || info.Size() != 1 || !info.ModTime().Equal(testTime) {
		t.Errorf("the link leads to %q with mode %v, size %d and time %v", data, info.Mode(), info.Size(), info.ModTime())
	}
	if data, err := os.ReadFile(dir + "/many/0700.d/nested"); err != nil || len(data) > 0 {
		t.Errorf("the empty file gives %q, %v", data, err)
	}
	if _, err := os.Stat(dir + "/many/1500"); !errors.Is(err, os.ErrNotExist) {
		t.Errorf("a missing file gives %v", err)
	}
}

func testReadOnly(t *testing.T, dir string) {
	for _, err := range []error{os.WriteFile(dir+"/big", nil, 0), os.Remove(dir + "/big"), os.Mkdir(dir+"/d", 0o755), os.Chmod(dir+"/big", 0)} {
		if !errors.Is(err, syscall.EROFS) {
			t.Errorf("got %v, want EROFS", err)
		}
	}
}

func testCaching(t *testing.T, dir string, want []byte, src *source) {
	var reads [2]int64
	for i := range reads {
		before := src.reads.Load()
		if got, err := os.ReadFile(dir + "/big"); err != nil || !bytes.Equal(got, want) {
			t.Fatalf("read %d bytes that differ: %v", len(got), err)
		}
		reads[i] = src.reads.Load() - before
	}
	if reads[1] >= reads[0] { // memory pressure may evict some pages
		t.Errorf("the first pass took %d reads and the second %d", reads[0], reads[1])
	}
}

// A page fault on its own mount can deadlock a Go process, so another process maps the file.
func testMmap(t *testing.T, dir string, want []byte) {
	if _, err := exec.LookPath("python3"); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	const script = `
import mmap, sys
f = open(sys.argv[1], "rb")
for flags in mmap.MAP_SHARED, mmap.MAP_PRIVATE:
    sys.stdout.buffer.write(mmap.mmap(f.fileno(), 0, flags, mmap.PROT_READ)[:])`
	got, err := exec.Command("python3", "-c", script, dir+"/mapped").Output()
	if err != nil || string(got) != strings.Repeat(string(want), 2) {
		t.Errorf("mapped %d bytes that differ: %v", len(got), err)
	}
}

// cost is elapsed time, and the processor time of the reader, the mount and the servers, in seconds.
type cost struct{ wall, cpu float64 }

func (c *cost) measure() (stop func()) {
	cpu := func() float64 {
		var usage syscall.Rusage
		syscall.Getrusage(syscall.RUSAGE_SELF, &usage)
		return float64(usage.Utime.Nano()+usage.Stime.Nano()) / 1e9
	}
	begun, used := time.Now(), cpu()
	return func() { c.wall, c.cpu = c.wall+time.Since(begun).Seconds(), c.cpu+cpu()-used }
}

// BenchmarkRead1MiB reads a file in 1 MiB pieces, one at a time, through the Go client and
// through a new mount in turn. It reports the mount's throughput relative to the client's.
func BenchmarkRead1MiB(b *testing.B) {
	const pieces = 256
	d, src := importTar(b, 6, func(w *tar.Writer) { addFile(w, "f", random(pieces<<20)) })
	e, err := d.File(b.Context(), 0)
	must(b, err)
	inOrder := make([]int, pieces)
	for i := range inOrder {
		inOrder[i] = i
	}
	for _, c := range []struct {
		name  string
		order []int
		flags int
	}{
		{"sequential", inOrder, 0}, {"random", rand.Perm(pieces), 0},
		{"sequential-direct", inOrder, syscall.O_DIRECT}, {"random-direct", rand.Perm(pieces), syscall.O_DIRECT},
	} {
		b.Run(c.name, func(b *testing.B) {
			buf := make([]byte, 1<<20)
			var direct, mounted cost
			src.reads.Store(0)
			timed := func(sum *cost, r io.ReaderAt) {
				defer sum.measure()()
				for _, i := range c.order {
					_, err := r.ReadAt(buf, int64(i)<<20)
					must(b, err)
				}
			}
			for b.Loop() {
				timed(&direct, io.NewSectionReader(src, e.Offset, e.Size))
				m := start(b, d)
				f, err := os.OpenFile(m.Dir()+"/f", os.O_RDONLY|c.flags, 0)
				must(b, err)
				timed(&mounted, f)
				must(b, errors.Join(f.Close(), m.Unmount()))
				<-m.Done()
			}
			b.ReportMetric(float64(b.N*pieces)/direct.wall, "client-MiB/s")
			b.ReportMetric(float64(b.N*pieces)/mounted.wall, "mount-MiB/s")
			b.ReportMetric(direct.wall/mounted.wall, "ratio")
			b.ReportMetric(direct.cpu/mounted.cpu, "cpu-ratio")
			b.ReportMetric(float64(src.reads.Load())/float64(b.N*pieces), "requests/MiB")
		})
	}
}

type stallSum struct{ atomic.Int64 }

func (s *stallSum) ReportStall(d time.Duration) { s.Add(int64(d)) }

func TestAMountReportsItsStallTime(t *testing.T) {
	d, _ := importTar(t, 2, func(w *tar.Writer) { addFile(w, "a", random(5)) })
	var stalls stallSum
	m, err := Start(d, t.TempDir(), Options{Stalls: &stalls})
	must(t, err)
	_, err = os.ReadFile(filepath.Join(m.Dir(), "a"))
	must(t, errors.Join(err, m.Unmount()))
	if <-m.Done(); stalls.Load() <= 0 {
		t.Error("a read from the cell took no time")
	}
}
