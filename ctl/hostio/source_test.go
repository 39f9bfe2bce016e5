package hostio

import (
	"archive/tar"
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"golang.org/x/sys/unix"

	"strake/internal/errs"
	"strake/internal/skiptest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// opened is a source and its notes, which may be read once it has ended.
type opened struct {
	*Source
	notes string
}

func openSource(t *testing.T, path string) *opened {
	t.Helper()
	o := &opened{}
	var err error
	o.Source, err = OpenSource(t.Context(), path, SourceOptions{Archive: true, Note: func(s string) { o.notes += s + "\n" }})
	must(t, err)
	t.Cleanup(o.Close)
	return o
}

// drain reads the rest of a source as an import does.
func drain(ctx context.Context, s *Source) (all []byte, holes int64, err error) {
	buf := make([]byte, 64<<10)
	for err == nil {
		hole := s.SkipHole(1 << 30)
		all, holes = append(all, make([]byte, hole)...), holes+hole
		var n int
		n, err = s.Fill(ctx, buf)
		all = append(all, buf[:n]...)
	}
	if err == io.EOF {
		err = nil
	}
	return all, holes, err
}

func content(t *testing.T, s *opened) []byte {
	t.Helper()
	b, _, err := drain(t.Context(), s.Source)
	must(t, err)
	if s.Size != UnknownSize && s.Size != int64(len(b)) {
		t.Errorf("the size was given as %d, and %d bytes were read", s.Size, len(b))
	}
	return b
}

func descriptorPath(f *os.File) (path string) {
	_ = control(f, func(fd int) error { path = fmt.Sprintf("/dev/fd/%d", fd); return nil })
	return path
}

// tree makes a directory with every kind of entry, and returns a symbolic link to it.
func tree(t *testing.T) string {
	t.Chdir(t.TempDir()) // keeps the socket's path short
	must(t, os.MkdirAll("real/a/b", 0o755))
	must(t, os.WriteFile("real/a/b/file", []byte("hello"), 0o600))
	must(t, os.WriteFile("real/a/"+strings.Repeat("läng", 30), bytes.Repeat([]byte{1}, 5000), 0o644))
	must(t, os.Chtimes("real/a/b/file", time.Time{}, time.Unix(1_700_000_000, 900_000_000)))
	must(t, os.Link("real/a/b/file", "real/hard"))
	must(t, os.Symlink("file", "real/a/b/link"))
	must(t, unix.Mkfifo("real/fifo", 0o600))
	l, err := net.Listen("unix", "real/socket")
	must(t, err)
	t.Cleanup(func() { l.Close() })
	must(t, os.Symlink("real", "current"))
	return "current"
}

func TestDirectoryBecomesATarStream(t *testing.T) {
	s := openSource(t, tree(t))
	found := map[string]string{}
	for r := tar.NewReader(bytes.NewReader(content(t, s))); ; {
		h, err := r.Next()
		if err == io.EOF {
			break
		}
		must(t, err)
		body, err := io.ReadAll(r)
		must(t, err)
		found[h.Name] = fmt.Sprintf("%c %s%s", h.Typeflag, body, h.Linkname)
		if h.Name == "a/b/file" && h.ModTime.Unix() != 1_700_000_000 {
			t.Errorf("the time was rounded up to %v", h.ModTime)
		}
	}
	for name, want := range map[string]string{"./": "5 ", "a/b/file": "0 hello", "a/b/link": "2 file", "hard": "1 a/b/file", "fifo": "6 "} {
		if found[name] != want {
			t.Errorf("%s: got %q, want %q", name, found[name], want)
		}
	}
	if len(found) != 8 || strings.Count(s.notes, "current/socket is left out") != 1 {
		t.Errorf("got %d entries and the notes %q", len(found), s.notes)
	}
}

func TestGNUTarFindsNoDifference(t *testing.T) {
	if version, _ := exec.Command("tar", "--version").Output(); !bytes.Contains(version, []byte("GNU tar")) {
		skiptest.Missing(t, "GNU tar is not installed")
	}
	compare := exec.Command("tar", "-d", "-f", "-", "-C", "real")
	compare.Stdin = bytes.NewReader(content(t, openSource(t, tree(t))))
	if out, err := compare.CombinedOutput(); err != nil || len(out) > 0 {
		t.Errorf("tar -d: %v\n%s", err, out)
	}
}

func TestFileThatChangesIsRefused(t *testing.T) {
	const size = 4 << 20 // more than the packer reads ahead
	for name, newSize := range map[string]int64{"shrinks": size / 2, "grows": 2 * size} {
		dir := t.TempDir()
		path := filepath.Join(dir, "file")
		must(t, os.WriteFile(path, bytes.Repeat([]byte{1}, size), 0o644))
		sources := []*opened{openSource(t, path), openSource(t, dir)}
		for _, s := range sources {
			_, err := s.Fill(t.Context(), make([]byte, 2000))
			must(t, err)
		}
		must(t, os.Truncate(path, newSize))
		for _, s := range sources {
			_, _, err := drain(t.Context(), s.Source)
			if !errors.Is(err, errs.Conflict) || !errors.Is(err, ErrChanged) || !strings.Contains(err.Error(), path) {
				t.Errorf("%s: got %v, want a conflict that names the file", name, err)
			}
		}
	}
}

func TestFileThatVanishesIsNamed(t *testing.T) {
	dir := t.TempDir()
	for _, name := range []string{"a", "b"} {
		must(t, os.WriteFile(filepath.Join(dir, name), make([]byte, 100_000), 0o644))
	}
	s := openSource(t, dir)
	_, err := s.Fill(t.Context(), make([]byte, 2000)) // the packer has listed both files
	must(t, err)
	must(t, os.Remove(filepath.Join(dir, "b")))
	if _, _, err := drain(t.Context(), s.Source); !errors.Is(err, errs.NotFound) || !strings.Contains(err.Error(), filepath.Join(dir, "b")) {
		t.Errorf("got %v, want not-found that names the file", err)
	}
}

func TestHolesAreSkippedNotRead(t *testing.T) {
	f, err := os.Create(filepath.Join(t.TempDir(), "sparse"))
	must(t, err)
	defer f.Close()
	want := make([]byte, 8<<20+100)
	copy(want[3<<20+5:], "data")
	_, err = f.WriteAt([]byte("data"), 3<<20+5)
	must(t, errors.Join(err, f.Truncate(int64(len(want)))))
	s := openSource(t, f.Name())
	got, holes, err := drain(t.Context(), s.Source)
	if err != nil || !bytes.Equal(got, want) || holes != s.Holes || holes < 6<<20 {
		t.Errorf("got %d bytes with %d of holes, %d announced: %v", len(got), holes, s.Holes, err)
	}
}

func TestFilesWithoutATrueSizeAreReadToTheirEnd(t *testing.T) {
	for _, path := range []string{"/proc/version", "/sys/devices/system/cpu/possible"} {
		want, err := os.ReadFile(path)
		if err != nil {
			skiptest.Missing(t, "%v", err)
		}
		if got := content(t, openSource(t, path)); !bytes.Equal(got, want) {
			t.Errorf("%s: got %q, want %q", path, got, want)
		}
	}
}

func TestDescriptorNamesAreRead(t *testing.T) {
	r, w, err := os.Pipe()
	must(t, err)
	defer r.Close()
	_, err = w.WriteString("piped")
	must(t, errors.Join(err, w.Close()))
	if got := content(t, openSource(t, descriptorPath(r))); string(got) != "piped" {
		t.Errorf("got %q", got)
	}
}

func TestUnusableSourcesAreRefused(t *testing.T) {
	tree(t)
	must(t, os.Symlink("nowhere", "dangling"))
	must(t, os.Symlink("loop", "loop"))
	own, err := unix.Eventfd(0, unix.EFD_CLOEXEC) // as the runtime has one
	must(t, err)
	defer unix.Close(own)
	for path, want := range map[string]errs.Kind{
		"dangling": errs.NotFound, "/dev/fd/999": errs.NotFound, fmt.Sprint("/dev/fd/", own): errs.NotFound,
		"loop": errs.InvalidArgument, "real/socket": errs.InvalidArgument, "real": errs.InvalidArgument,
	} {
		if _, err := OpenSource(t.Context(), path, SourceOptions{}); errs.KindOf(err) != want || errs.HintOf(err) == "" {
			t.Errorf("%s: got %v, want %v and a hint", path, err, want)
		}
	}
}

func TestContainersGetAConversionNote(t *testing.T) {
	for head, want := range map[string]string{
		"QFI\xfb\x00\x00\x00\x03": "qemu-img convert -f qcow2 -O raw 'my disk' disk.raw", "KDMV\x01": "-f vmdk",
		"\x1f\x8b\x08\x00": "gzip -dc 'my disk' | strake volume import v -", "\x28\xb5\x2f\xfd": "zstd -dc", "BZh91AY&SY": "bzip2 -dc",
		"\xfd7zXZ\x00": "xz -dc", "plain data": "", "": "",
	} {
		if got := ConversionNote([]byte(head), "my disk", "v"); !strings.Contains(got, want) || (got == "") != (want == "") {
			t.Errorf("%q: got %q, want %q", head, got, want)
		}
	}
}
