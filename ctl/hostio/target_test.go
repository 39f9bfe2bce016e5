package hostio

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"io"
	"io/fs"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"syscall"
	"testing"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/skiptest"
)

const sampleHole = 2<<20 + 17

// sample is what export writes: data, a hole, data with zero blocks, and a hole.
func sample() []byte {
	b := make([]byte, 4+sampleHole+1<<20+sampleHole)
	copy(b, "data")
	copy(b[4+sampleHole+100_000:], "more")
	return b
}

func export(ctx context.Context, path string, o TargetOptions) error {
	o.Note = func(string) {}
	to, err := OpenTarget(path, o)
	if err != nil {
		return err
	}
	defer to.Abort()
	b := sample()
	if err := to.Begin(ctx, int64(len(b)), 8); err != nil {
		return err
	}
	for _, data := range [][]byte{b[:4], b[4+sampleHole:][:1<<20]} {
		if err := cmp.Or(to.Write(ctx, data), to.WriteHole(ctx, sampleHole)); err != nil {
			return err
		}
	}
	return to.Commit(ctx)
}

func holds(t *testing.T, path string, want []byte) fs.FileInfo {
	t.Helper()
	got, err := os.ReadFile(path)
	must(t, err)
	if !bytes.Equal(got, want) {
		t.Errorf("%s holds %d bytes that differ from the %d expected", path, len(got), len(want))
	}
	info, err := os.Stat(path)
	must(t, err)
	return info
}

func TestFileIsSparseAndRespectsUmaskAndMode(t *testing.T) {
	t.Chdir(t.TempDir())
	defer syscall.Umask(syscall.Umask(0o027))
	must(t, os.WriteFile("old", []byte("old"), 0o600))
	must(t, os.Chmod("old", 0o604))
	for path, mode := range map[string]fs.FileMode{"new": 0o640, "old": 0o604, strings.Repeat("n", 255): 0o640} {
		must(t, export(t.Context(), path, TargetOptions{Overwrite: true}))
		if info := holds(t, path, sample()); info.Mode() != mode || sysStat(info).Blocks*512 > 256<<10 {
			t.Errorf("%s: mode %v and %d sectors, want %v and a sparse file", path, info.Mode(), sysStat(info).Blocks, mode)
		}
	}
}

func TestAPrivateFileIsOnlyItsOwners(t *testing.T) {
	t.Chdir(t.TempDir())
	defer syscall.Umask(syscall.Umask(0))
	for _, path := range []string{"old", "linked"} {
		must(t, os.WriteFile(path, []byte("old"), 0o666))
	}
	must(t, os.Link("linked", "other")) // so it is overwritten in place
	for _, path := range []string{"new", "old", "linked"} {
		must(t, export(t.Context(), path, TargetOptions{Overwrite: true, Private: true}))
		if mode := holds(t, path, sample()).Mode(); mode != 0o600 {
			t.Errorf("%s has the mode %v", path, mode)
		}
	}
}

func TestSymbolicLinksAreFollowedAndKept(t *testing.T) {
	t.Chdir(t.TempDir())
	must(t, os.MkdirAll("deep/er", 0o755))
	must(t, os.WriteFile("deep/old", []byte("old"), 0o644))
	for link, to := range map[string]string{"dir": "deep/er", "deep/er/existing": "../old", "deep/er/dangling": "../new"} {
		must(t, os.Symlink(to, link))
	}
	for link, file := range map[string]string{"dir/existing": "deep/old", "dir/dangling": "deep/new"} {
		must(t, export(t.Context(), link, TargetOptions{Overwrite: file == "deep/old"}))
		holds(t, file, sample())
		if _, err := os.Readlink(link); err != nil {
			t.Errorf("the link was replaced: %v", err)
		}
	}
}

func TestFileIsUntouchedUntilCommit(t *testing.T) {
	dir := t.TempDir()
	path := filepath.Join(dir, "out")
	begin := func(overwrite bool) *Target {
		to, err := OpenTarget(path, TargetOptions{Overwrite: overwrite})
		must(t, err)
		must(t, cmp.Or(to.Begin(t.Context(), 4, 4), to.Write(t.Context(), []byte("half"))))
		return to
	}
	late := begin(false)
	if _, err := os.Stat(path); err == nil {
		t.Error("the file has its name before it is complete")
	}
	must(t, os.WriteFile(path, []byte("old"), 0o644))
	if err := late.Commit(t.Context()); !errors.Is(err, errs.AlreadyExists) {
		t.Errorf("a file that appeared meanwhile: got %v, want already-exists", err)
	}
	late.Abort()
	begin(true).Abort()
	holds(t, path, []byte("old"))
	if names, _ := os.ReadDir(dir); len(names) != 1 {
		t.Errorf("files are left behind: %v", names)
	}
}

func TestUnusableTargetsAreRefused(t *testing.T) {
	tree(t)
	must(t, os.Symlink("loop", "loop"))
	readOnly, err := os.Open("real/hard")
	must(t, err)
	defer readOnly.Close()
	for path, want := range map[string]errs.Kind{
		"real/hard": errs.AlreadyExists, "no/file": errs.NotFound, "/dev/no-such-disk": errs.NotFound, "/dev/fd/999": errs.NotFound,
		"real": errs.InvalidArgument, "new/": errs.InvalidArgument, "": errs.InvalidArgument, "loop": errs.InvalidArgument,
		"real/socket": errs.InvalidArgument, "real/hard/file": errs.InvalidArgument, descriptorPath(readOnly): errs.InvalidArgument,
	} {
		to, err := OpenTarget(path, TargetOptions{})
		if err == nil {
			to.Abort()
		}
		if errs.KindOf(err) != want || errs.HintOf(err) == "" {
			t.Errorf("%q: got %v, want %v and a hint", path, err, want)
		}
	}
}

func TestDescriptorIsWrittenAtItsOffset(t *testing.T) {
	for _, flag := range []int{0, os.O_APPEND} {
		for _, name := range []string{"-", "/dev/stdout", "/proc/self/fd/1", "own"} {
			f, err := os.OpenFile(filepath.Join(t.TempDir(), "out"), os.O_WRONLY|os.O_CREATE|flag, 0o644)
			must(t, err)
			_, err = f.WriteString("before")
			must(t, err)
			if name == "own" {
				name = descriptorPath(f)
			}
			must(t, export(t.Context(), name, TargetOptions{Stdout: f}))
			_, err = f.WriteString("after")
			must(t, errors.Join(err, f.Close()))
			holds(t, f.Name(), append(append([]byte("before"), sample()...), "after"...))
		}
	}
}

func TestFIFOGetsEveryByte(t *testing.T) {
	path := filepath.Join(t.TempDir(), "fifo")
	must(t, unix.Mkfifo(path, 0o600))
	done := make(chan error, 1)
	go func() { done <- export(t.Context(), path, TargetOptions{}) }()
	if got := content(t, openSource(t, path)); !bytes.Equal(got, sample()) {
		t.Errorf("got %d bytes that differ", len(got))
	}
	must(t, <-done)
}

// failingSync accepts writes and loses them.
type failingSync struct{ io.Writer }

func (failingSync) Sync() error { return syscall.EIO }

func TestFailedWritesAndSyncsAreErrors(t *testing.T) {
	must(t, export(t.Context(), os.DevNull, TargetOptions{}))
	if err := export(t.Context(), "/dev/full", TargetOptions{}); !errors.Is(err, errs.NoSpace) {
		t.Errorf("/dev/full: got %v, want no-space", err)
	}
	if err := export(t.Context(), "-", TargetOptions{Stdout: failingSync{io.Discard}}); !errors.Is(err, syscall.EIO) {
		t.Errorf("got %v, want the error of the sync", err)
	}
}

// loopDevice attaches a file with the given content, and returns the device's path.
func loopDevice(t *testing.T, content []byte, flags ...string) string {
	t.Helper()
	file := filepath.Join(t.TempDir(), "backing")
	must(t, os.WriteFile(file, content, 0o600))
	out, err := exec.Command("losetup", append(flags, "--find", "--show", file)...).Output()
	if err != nil {
		skiptest.Missing(t, "a loop device needs root and losetup: %v", err)
	}
	device := strings.TrimSpace(string(out))
	t.Cleanup(func() { must(t, exec.Command("losetup", "--detach", device).Run()) })
	return device
}

func TestBlockDeviceGetsZerosForHoles(t *testing.T) {
	want := bytes.Repeat([]byte{0xff}, 6<<20)
	device := loopDevice(t, want)
	must(t, export(t.Context(), device, TargetOptions{}))
	copy(want, sample())
	if s := openSource(t, device); s.Size != 6<<20 || !bytes.Equal(content(t, s), want) {
		t.Errorf("the device has a size of %d or other content", s.Size)
	}
}

func TestUnusableBlockDeviceIsUntouched(t *testing.T) {
	old := bytes.Repeat([]byte{0xff}, 6<<20)
	busy := loopDevice(t, old)
	holder, err := os.OpenFile(busy, os.O_RDONLY|os.O_EXCL, 0) // as a mounted file system holds it
	must(t, err)
	defer holder.Close()
	for want, device := range map[errs.Kind]string{errs.Busy: busy, errs.NoSpace: loopDevice(t, old[:1<<20]), errs.ReadOnly: loopDevice(t, old, "--read-only")} {
		if err := export(t.Context(), device, TargetOptions{Overwrite: true}); errs.KindOf(err) != want {
			t.Errorf("got %v, want %v", err, want)
		}
		if want == errs.Busy {
			if _, err := OpenSource(t.Context(), device, SourceOptions{}); errs.KindOf(err) != errs.Busy {
				t.Errorf("reading a device that is in use: got %v", err)
			}
			holder.Close()
		}
		if !bytes.HasPrefix(old, content(t, openSource(t, device))) {
			t.Errorf("%v: the device was changed", want)
		}
	}
}
