package dataset

import (
	"archive/tar"
	"bytes"
	"compress/gzip"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"slices"
	"strings"
	"testing"

	"strake/client"
	"strake/client/dataset/internal/index"
)

var rewrite = flag.Bool("rewrite", false, "write the sample of the current format version if it does not exist")

// image is a Source in memory that counts its calls.
type image struct {
	data  []byte
	reads int
}

func (m *image) Size() int64 { return int64(len(m.data)) }

func (m *image) ReadBatch(_ context.Context, ranges []client.Range) error {
	m.reads++
	for _, r := range ranges {
		copy(r.Buf, m.data[r.Offset:r.Offset+int64(len(r.Buf))])
	}
	return nil
}

// sampleFiles is the content of the frozen samples. Its tree of files has two levels.
func sampleFiles() tree {
	files := tree{"README": "read me", "train-list": "list", "train/a": "a", "train/z": "", strings.Repeat("long", 50): "long"}
	for i := range 300 {
		files[fmt.Sprintf("train/n%d/%03d%s", i%2, i, strings.Repeat("x", 80))] = fmt.Sprint(i)
	}
	return files
}

// makeSample imports the sample as a second version, so that it has padding.
func makeSample(t *testing.T) []byte {
	cell, first := startCell(t), sampleFiles()
	first["removed"] = random(1, 5000)
	link := func(name, target string) tar.Header {
		return tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target, Mode: 0o777, ModTime: testTime}
	}
	mustImport(t, cell, "ds@v1", stream(first.tar(t)))
	importWith(t, cell, "ds@v2", ImportOptions{KeepLinks: true}, stream(sampleFiles().tar(t, link("val", "train/n1"), link("train/up", "../README"),
		link("loop", "loop"), link("out", "../x"), link("root", "/etc"))))
	_, vol := open(t, cell, "ds@v2")
	data, err := io.ReadAll(export(vol))
	must(t, err)
	return data
}

func loadSample(t testing.TB) (*Dataset, *image) { return loadImage(t, "testdata/v1.gz") }

func loadImage(t testing.TB, path string) (*Dataset, *image) {
	f, err := os.Open(path)
	must(t, err)
	defer f.Close()
	r, err := gzip.NewReader(f)
	must(t, err)
	m := &image{}
	m.data, err = io.ReadAll(r)
	must(t, err)
	d, err := Open(t.Context(), m, Options{})
	must(t, err)
	return d, m
}

func TestFormatIsFrozen(t *testing.T) {
	made, path := makeSample(t), fmt.Sprintf("testdata/v%d.gz", FormatVersion)
	if _, err := os.Stat(path); *rewrite && err != nil {
		must(t, os.WriteFile(path, gzipped(made), 0o644))
	}
	d, frozen := loadSample(t)
	checkIndex(t, d, sampleFiles())
	if end := d.Info().TarBytes + d.Info().IndexBytes; !bytes.Equal(made[:end], frozen.data[:end]) {
		t.Error("an import no longer writes the frozen tar and index; raise the format version")
	}
}

func TestBatchOfSamplesIsOneRead(t *testing.T) {
	d, m := loadSample(t)
	want, numbers := sampleFiles(), []int64{304, 0, 150, 0, 77}
	files, err := d.Files(t.Context(), numbers)
	must(t, err)
	if m.reads != 3 {
		t.Errorf("%d reads, want one for the trailer and one for each level", m.reads)
	}
	bufs := make([][]byte, len(files))
	for i := range bufs {
		bufs[i] = make([]byte, 10)
	}
	_, err = d.Files(t.Context(), numbers)
	must(t, err)
	must(t, d.ReadFiles(t.Context(), files, bufs))
	if m.reads != 4 {
		t.Errorf("%d reads with a warm index, want 1", m.reads-3)
	}
	for i, e := range files {
		if e.Name != want.names()[numbers[i]] || string(bufs[i][:e.Size]) != want[e.Name] {
			t.Errorf("file %d is %q with %q", numbers[i], e.Name, bufs[i])
		}
	}
	wantError(t, d.ReadFiles(t.Context(), files[1:2], [][]byte{make([]byte, 6)}), client.ErrInvalidArgument, "buffer holds 6")
	_, err = d.File(t.Context(), 305)
	wantError(t, err, client.ErrOutOfRange, "has 305 files")
}

func TestListResumesAfterEveryEntry(t *testing.T) {
	d, _ := loadSample(t)
	for name, want := range map[string][]string{
		"/":       {"loop", "out", "root", "train", "val", "README", strings.Repeat("long", 50), "train-list"},
		"./train": {"train/n0", "train/n1", "train/up", "train/a", "train/z"},
	} {
		dir, err := d.Lookup(t.Context(), name)
		must(t, err)
		for after := uint64(0); ; want = want[1:] {
			var got []string
			for e, err := range d.List(t.Context(), dir, after) {
				must(t, err)
				if same, err := d.ByID(t.Context(), e.ID); err != nil || same != e {
					t.Errorf("ID %d gives %+v, %v; want %+v", e.ID, same, err, e)
				}
				if got = append(got, e.Name); len(got) == 1 {
					after = e.ID
				}
			}
			if !slices.Equal(got, want) {
				t.Fatalf("%s lists %q, want %q", name, got, want)
			}
			if len(want) == 0 {
				break
			}
		}
	}
}

func TestResolveFollowsLinksWithinTheDataset(t *testing.T) {
	d, _ := loadSample(t)
	for name, want := range map[string]string{"train/up": "README", "val/": "train/n1", "val/../a": "train/a", "": ""} {
		if e, err := d.Resolve(t.Context(), name); err != nil || e.Name != want {
			t.Errorf("%q resolves to %q, %v; want %q", name, e.Name, err, want)
		}
	}
	if e, _ := d.Resolve(t.Context(), "val"); e.Number != 154 || e.Files != 150 {
		t.Errorf("the directory has %d files from %d, want 150 from 154", e.Files, e.Number)
	}
	for _, name := range []string{"out", "root", "val/none", "README/x", "train\x00n0"} {
		_, err := d.Resolve(t.Context(), name)
		wantError(t, err, client.ErrNotFound, "")
	}
	_, err := d.Resolve(t.Context(), "loop")
	wantError(t, err, client.ErrInvalidArgument, "too many levels")
}

func TestDamageIsReported(t *testing.T) {
	d, m := loadSample(t)
	trailer, info := m.Size()-index.TrailerSize, d.Info()
	for name, c := range map[string]struct {
		at   int64
		kind client.Kind
		text string
	}{
		"magic":      {trailer, client.ErrInvalidArgument, "not a dataset"},
		"version":    {trailer + 8, client.ErrVersion, "format version 3"},
		"trailer":    {trailer + 40, client.ErrCorrupt, "trailer"},
		"first page": {info.TarBytes + 100, client.ErrCorrupt, "page 0"},
		"last page":  {info.TarBytes + info.IndexBytes - 1, client.ErrCorrupt, "wrong checksum"},
		"tar header": {1, client.ErrCorrupt, "the tar is corrupt"},
	} {
		t.Run(name, func(t *testing.T) {
			damaged := &image{data: slices.Clone(m.data)}
			damaged.data[c.at] ^= 2
			d, err := Open(t.Context(), damaged, Options{})
			if err == nil {
				err = d.Verify(t.Context(), nil)
			}
			wantError(t, err, c.kind, c.text)
		})
	}
	for _, size := range []int64{0, info.TarBytes + index.PageSize} {
		_, err := Open(t.Context(), &image{data: m.data[:size]}, Options{})
		wantError(t, err, client.ErrInvalidArgument, "not a dataset")
	}
	copy(m.data, tarHeader("README", index.Value{Mode: index.TypeFile | 0o644, Size: 8, Time: testTime.Unix()}).Append(nil))
	wantError(t, d.Verify(t.Context(), nil), client.ErrCorrupt, `"README" at offset 512 does not match`)
	clear(m.data[:1024])
	wantError(t, d.Verify(t.Context(), nil), client.ErrCorrupt, "the tar has 0 members")
}

func FuzzArchive(f *testing.F) {
	plain := tree{"a": "data", strings.Repeat("b", 200): ""}.tar(f, tar.Header{Name: "l", Typeflag: tar.TypeLink, Linkname: "a"})
	f.Add(plain)
	f.Add(gzipped(plain))
	f.Add(tree{"a": "data"}.zip(f))
	f.Add(xzed(f, plain))
	f.Fuzz(func(t *testing.T, p []byte) {
		err := readArchive(bytes.NewReader(p), &ImportOptions{}, func(it item) error {
			if it.Size > 1<<20 { // a sparse member can expand without limit
				return client.ErrTooLarge
			}
			if it.stream != nil {
				_, err := io.Copy(io.Discard, it.stream)
				return err
			}
			return nil
		})
		if client.KindOf(err) == client.ErrInternal {
			t.Errorf("the error has no kind: %v", err)
		}
	})
}
