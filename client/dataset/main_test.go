package dataset

import (
	"archive/tar"
	"bytes"
	"io"
	"io/fs"
	"maps"
	"math/rand/v2"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"strake/client"
	"strake/e2e/inprocess"
	"strake/internal/skiptest"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

func wantError(t *testing.T, err error, kind client.Kind, text string) {
	t.Helper()
	if client.KindOf(err) != kind || !strings.Contains(err.Error(), text) {
		t.Errorf("got %v (%s), want %s with %q", err, client.KindOf(err).String(), kind.String(), text)
	}
}

func startServers(t *testing.T) *inprocess.Cell {
	t.Parallel() // a cell mostly waits while it starts
	return inprocess.Start(t, inprocess.Options{Chunkds: 3, Direct: true})
}

func startCell(t *testing.T) *client.Cell { return startServers(t).Dial() }

// tree maps the names of regular files to their data.
type tree map[string]string

func (files tree) names() []string { return slices.Sorted(maps.Keys(files)) }

func random(seed byte, n int) string {
	p := make([]byte, n)
	rand.NewChaCha8([32]byte{seed}).Read(p)
	return string(p)
}

var testTime = time.Unix(1_700_000_000, 0)

func (files tree) dir(t *testing.T) string {
	dir := t.TempDir()
	for name, data := range files {
		path := filepath.Join(dir, name)
		must(t, os.MkdirAll(filepath.Dir(path), 0o755))
		must(t, os.WriteFile(path, []byte(data), 0o644))
		must(t, os.Chtimes(path, testTime, testTime))
	}
	return dir
}

// tar archives the files in order of their names, followed by extra members without data.
func (files tree) tar(t testing.TB, extra ...tar.Header) []byte {
	var buf bytes.Buffer
	w := tar.NewWriter(&buf)
	for _, name := range files.names() {
		must(t, w.WriteHeader(&tar.Header{Name: name, Size: int64(len(files[name])), Mode: 0o644, ModTime: testTime}))
		io.WriteString(w, files[name])
	}
	for _, h := range extra {
		must(t, w.WriteHeader(&h))
	}
	must(t, w.Close())
	return buf.Bytes()
}

func stream(p []byte) Input { return Tar("stream", bytes.NewReader(p)) }

func mustImport(t *testing.T, cell *client.Cell, name string, inputs ...Input) ImportResult {
	t.Helper()
	r, err := Import(t.Context(), cell, name, ImportOptions{}, inputs...)
	must(t, err)
	return r
}

func open(t testing.TB, cell *client.Cell, name string) (*Dataset, *client.Volume) {
	t.Helper()
	vol, err := cell.OpenSnapshot(t.Context(), name)
	must(t, err)
	t.Cleanup(func() { vol.Close() })
	d, err := Open(t.Context(), vol, Options{Name: name})
	must(t, err)
	return d, vol
}

func export(vol *client.Volume) io.Reader { return io.NewSectionReader(vol, 0, vol.Size()) }

// checkIndex checks that the dataset verifies and holds exactly these files, and returns their offsets.
func checkIndex(t *testing.T, d *Dataset, want tree) map[string]int64 {
	t.Helper()
	must(t, d.Verify(t.Context(), nil))
	got, offsets := tree{}, map[string]int64{}
	for e, err := range d.Range(t.Context(), 0, d.Len()) {
		must(t, err)
		buf := make([]byte, e.Size)
		must(t, d.ReadFiles(t.Context(), []Entry{e}, [][]byte{buf}))
		got[e.Name], offsets[e.Name] = string(buf), e.Offset
	}
	checkTree(t, "the index", got, want)
	return offsets
}

func checkTree(t *testing.T, reader string, got, want tree) {
	t.Helper()
	if !maps.Equal(got, want) {
		t.Fatalf("%s gives other names or data:\n got %.100q\nwant %.100q", reader, got.names(), want.names())
	}
}

// Commands that extract a tar from standard input into the working directory.
var (
	gnuTar    = []string{"tar", "x"}
	pythonTar = []string{"python3", "-W", "ignore", "-c", "import sys, tarfile; tarfile.open(fileobj=sys.stdin.buffer, mode='r|').extractall()"}
)

// extract runs such a command, which must print nothing, and returns the directory.
func extract(t *testing.T, vol *client.Volume, command []string) string {
	t.Helper()
	if _, err := exec.LookPath(command[0]); err != nil {
		skiptest.Missing(t, "%v", err)
	}
	cmd := exec.Command(command[0], command[1:]...)
	cmd.Dir, cmd.Stdin = t.TempDir(), export(vol)
	if out, err := cmd.CombinedOutput(); err != nil || len(out) > 0 {
		t.Fatalf("%s: %v\n%.2000s", command[0], err, out)
	}
	return cmd.Dir
}

func readTree(t *testing.T, dir string) tree {
	files := tree{}
	must(t, fs.WalkDir(os.DirFS(dir), ".", func(name string, e fs.DirEntry, err error) error {
		if err == nil && e.Type().IsRegular() {
			var data []byte
			data, err = os.ReadFile(filepath.Join(dir, name))
			files[name] = string(data)
		}
		return err
	}))
	return files
}

// check checks a version through its index and through GNU tar, and returns the files' offsets.
func check(t *testing.T, cell *client.Cell, name string, want tree) map[string]int64 {
	t.Helper()
	d, vol := open(t, cell, name)
	checkTree(t, "tar", readTree(t, extract(t, vol, gnuTar)), want)
	return checkIndex(t, d, want)
}
