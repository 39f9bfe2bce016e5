package ctl

import (
	"bytes"
	"crypto/rand"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"golang.org/x/sys/unix"

	"github.com/zeebo/xxh3"

	"strake/client"
	"strake/ctl/commands/volumecmd"
	"strake/internal/skiptest"
)

// copyCell runs commands against a cell, in a directory of the test's own.
type copyCell struct {
	t       *testing.T
	address string
}

func newCopyCell(t *testing.T) copyCell {
	c := copyCell{t, devTest(t, 2)}
	t.Chdir(t.TempDir())
	return c
}

func (c copyCell) do(line string) (stdout, stderr string) {
	c.t.Helper()
	stdout, stderr, code := run(append(strings.Fields(line), "--cell", c.address)...)
	if code != 0 {
		c.t.Fatalf("%s: exit %d, %s", line, code, stderr)
	}
	return stdout, stderr
}

// result runs a copy with -o json and decodes its result, which follows any flushes.
func (c copyCell) result(line string) (r volumecmd.CopyResult) {
	c.t.Helper()
	out, _ := c.do(line + " -o json")
	for d := json.NewDecoder(strings.NewReader(out)); d.More(); {
		must(c.t, d.Decode(&r))
	}
	return r
}

// allocated returns a volume's size and how much of it holds data.
func (c copyCell) allocated(name string) (size, data int64) {
	c.t.Helper()
	cell, err := client.Dial(c.t.Context(), client.Config{Network: testNet, Addresses: c.address})
	must(c.t, err)
	defer cell.Close()
	vol, err := cell.Open(c.t.Context(), name, client.OpenOptions{})
	must(c.t, err)
	defer vol.Close()
	for e, err := range vol.Extents(c.t.Context(), 0, vol.Size()) {
		must(c.t, err)
		data += e.Length
	}
	return vol.Size(), data
}

func noise(n int) []byte {
	b := make([]byte, n)
	rand.Read(b)
	return b
}

// sparseImage writes a file of which only the given pieces are allocated.
func sparseImage(t *testing.T, path string, size int64, pieces map[int64][]byte) {
	f, err := os.Create(path)
	must(t, err)
	must(t, f.Truncate(size))
	for at, p := range pieces {
		_, err := f.WriteAt(p, at)
		must(t, err)
	}
	must(t, f.Close())
}

// pipeOf returns the name of a FIFO that delivers content.
func pipeOf(t *testing.T, content []byte) string {
	path := filepath.Join(t.TempDir(), "fifo")
	must(t, unix.Mkfifo(path, 0o600))
	go os.WriteFile(path, content, 0) // the reader notices a failure
	return path
}

func TestHolesAndZerosReplaceOldContentAndTakeNoSpace(t *testing.T) {
	skiptest.Long(t, "moves much data")
	c := newCopyCell(t)
	old := noise(10 << 20)
	must(t, os.WriteFile("old", old, 0o644))
	striped := noise(1 << 20)
	for at := 0; at < len(striped); at += 32 << 10 {
		clear(striped[at:][:24<<10])
	}
	sparseImage(t, "image", 9<<20+123, map[int64][]byte{1 << 20: striped, 4<<20 - 3: noise(7), 6 << 20: make([]byte, 1<<20)})
	image, err := os.ReadFile("image")
	must(t, err)
	for i, offset := range []int{0, 0, 12345, 12345} {
		name, source := fmt.Sprint("v", i), "image"
		if i%2 == 1 {
			source = pipeOf(t, image)
		}
		c.do("volume import " + name + " old --create")
		r := c.result(fmt.Sprintf("volume import %s %s --offset %d --yes --sha256", name, source, offset))
		if r.Bytes != int64(len(image)) || r.SHA256 != fmt.Sprintf("%x", sha256.Sum256(image)) {
			t.Errorf("%s at %d: got %+v", source, offset, r)
		}
		want := bytes.Clone(old)
		copy(want[offset:], image)
		r = c.result("volume export " + name + " out --force --sha256")
		if got, _ := os.ReadFile("out"); !bytes.Equal(got, want) || r.SHA256 != fmt.Sprintf("%x", sha256.Sum256(want)) {
			t.Errorf("%s at %d: the export or its digest differs", source, offset)
		}
		if r = c.result("volume export " + name + " out --force"); r.SHA256 != "" || r.XXH128 != fmt.Sprintf("%x", xxh3.Hash128(want).Bytes()) {
			t.Errorf("%s at %d: by default, got %+v", source, offset, r)
		}
		if _, data := c.allocated(name); data > 3<<19 { // the last MiB is old content
			t.Errorf("%s at %d: %d bytes are allocated", source, offset, data)
		}
	}
	c.do("volume import v0 old --yes")
	c.refuses("volume import v0 image --skip 3000001 --yes", "does not hold")
	c.do("volume import v0 --yes " + pipeOf(t, image[:3000001]))
	r := c.result("volume import v0 image --skip 3000001 --yes")
	if got, _ := c.do("volume export v0 - --bytes " + fmt.Sprint(len(image))); got != string(image) || r.XXH128 != fmt.Sprintf("%x", xxh3.Hash128(image).Bytes()) {
		t.Error("after --skip into a hole, the content or the digest differs")
	}
}

// Reading or hashing the holes of this test would take most of an hour.
func TestHugeHolesTakeNoTime(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCopyCell(t)
		data := noise(100_000)
		sparseImage(t, "image", 1<<40, map[int64][]byte{1 << 39: data})
		for _, line := range []string{"volume import v image --create --overcommit", "volume export v out", "volume export v salvaged --salvage"} {
			if out, _ := c.do(line); strings.Contains(out, "xxh128") || !strings.Contains(out, "checksum omitted") {
				t.Errorf("%s: %s", line, out)
			}
		}
		if r := c.result("volume export v out --force --no-sha256"); r.SHA256+r.XXH128 != "" || r.Bytes != 1<<40 || !r.Complete {
			t.Errorf("got %+v", r)
		}
		for _, path := range []string{"out", "salvaged"} {
			f, err := os.Open(path)
			must(t, err)
			got := make([]byte, len(data))
			if _, err := f.ReadAt(got, 1<<39); err != nil || !bytes.Equal(got, data) {
				t.Errorf("%s: the data differs: %v", path, err)
			}
			f.Close()
		}
	})
}

func TestImportCreatesTheVolumeAtTheSizeNeeded(t *testing.T) {
	skiptest.Long(t, "moves much data")
	c := newCopyCell(t)
	data := noise(5<<20 + 1)
	must(t, os.Mkdir("dir", 0o755))
	must(t, os.WriteFile("dir/file", data, 0o644))
	long := append(make([]byte, 80<<20), data...) // the volume grows twice
	for i, test := range []struct {
		args string
		size int64
		want []byte
	}{
		{"dir/file", 5<<20 + 4096, data}, {"dir/file --offset 4096", 5<<20 + 8192, data}, {"dir/file --size 6M", 6 << 20, data},
		{"dir", 5<<20 + 4096, data}, {pipeOf(t, long), 85<<20 + 4096, data}, {os.DevNull, 4096, nil},
	} {
		name := fmt.Sprint("v", i)
		r := c.result("volume import " + name + " --create " + test.args)
		got, _ := c.do("volume export " + name + " - --no-sha256")
		if int64(len(got)) != test.size || r.Created != test.size || !strings.Contains(got, string(test.want)) {
			t.Errorf("%s: a volume of %d bytes, want %d with the data; %+v", test.args, len(got), test.size, r)
		}
	}
	c.do("volume import resumed --create " + pipeOf(t, data[:5000]))
	c.do("volume import resumed --create --skip 5000 " + pipeOf(t, data))
	if got, _ := c.do("volume export resumed -"); !strings.HasPrefix(got, string(data)) {
		t.Error("a resumed import has other content")
	}
	refusedAll(t, c.address, []refusal{
		{"volume import v0 dir --create", "already-exists", "replace --create with --yes"},
		{"volume import new dir/file --create --size 1M", "out-of-range", "--size 5124KiB"},
		{"volume import new dir/file --create --skip 1", "not-found", "new"},
		{"volume import new dir/file --create --class nobody", "invalid-argument", "nobody"},
		{"volume import new dir/file", "not-found", "--create"}, // none of the above left it behind
		{"volume import v0 dir/file --skip 1G", "out-of-range", "beyond the end of the source"},
	})
}

func TestImportThatCannotFitFencesNoWriter(t *testing.T) {
	bubble(t, func(t *testing.T) {
		c := newCopyCell(t)
		c.do("volume create v --size 4096")
		must(t, os.WriteFile("large", noise(8192), 0o644))
		cell, err := client.Dial(t.Context(), client.Config{Network: testNet, Addresses: c.address})
		must(t, err)
		defer cell.Close()
		vol, err := cell.Open(t.Context(), "v", client.OpenOptions{Write: true})
		must(t, err)
		refusedAll(t, c.address, []refusal{{"volume import v large --force", "out-of-range", "too small"}})
		_, err = vol.WriteAt(noise(4096), 0)
		must(t, err)
		must(t, vol.Close())
	})
}

func TestDataAndMessagesNeverShareAStream(t *testing.T) {
	c := newCopyCell(t)
	data := append([]byte("QFI\xfb"), noise(4092)...)
	must(t, os.WriteFile("disk.qcow2", data, 0o644))
	if out, notes := c.do("volume import v disk.qcow2 --create"); !strings.Contains(notes, "qemu-img convert") || strings.Contains(out, "qemu") {
		t.Errorf("stdout %q, stderr %q", out, notes)
	}
	for _, target := range []string{"-", "/dev/stdout", "/proc/self/fd/1", "/dev/fd/1 -o json"} {
		if out, messages := c.do("volume export v " + target); out != string(data) || !strings.Contains(messages, "xxh128") {
			t.Errorf("%s: %d bytes on stdout, %q on stderr", target, len(out), messages)
		}
	}
	both, err := os.Create("both")
	must(t, err)
	defer both.Close()
	code := Main([]string{"volume", "export", "v", "-", "--cell", c.address}, both, both)
	if got, _ := os.ReadFile("both"); code != 0 || !bytes.Equal(got, data) {
		t.Errorf("with 2>&1: exit %d and %d bytes", code, len(got))
	}
}

func TestBackupIsRestoredFromAPipeOntoAFreshMountPoint(t *testing.T) {
	t.Setenv("STRAKE_CONFIG", "")
	var backup, address string
	t.Run("back up a cell, which then stops", func(t *testing.T) {
		c := newCopyCell(t)
		backup, _ = c.do("meta backup /dev/stdout")
		address = c.address
	})
	dir := t.TempDir()
	must(t, os.Mkdir(filepath.Join(dir, "lost+found"), 0o700))
	restore := " --yes --advertise " + address + " --dir " + dir
	refusedAll(t, address, []refusal{
		{"meta restore " + pipeOf(t, []byte(backup[:len(backup)/2])) + restore, "corrupt", "truncated"},
		{"meta restore /dev/zero" + restore, "corrupt", "not a backup"},
		{"meta restore " + dir + restore, "invalid-argument", "is a directory"},
	})
	padded := append([]byte(backup), noise(1000)...) // as on a block device
	copyCell{t, address}.do("meta restore " + pipeOf(t, padded) + restore)
	refusedAll(t, address, []refusal{{"meta restore /dev/zero" + restore, "conflict", "not empty"}})
}
