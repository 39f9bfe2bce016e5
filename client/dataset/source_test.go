package dataset

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"encoding/binary"
	"hash/crc32"
	"io"
	"io/fs"
	"maps"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"

	"github.com/ulikunitz/xz"

	"strake/client"
)

func xzed(t testing.TB, p []byte) []byte {
	var buf bytes.Buffer
	w, err := xz.NewWriter(&buf)
	must(t, err)
	w.Write(p) // Close reports an error
	must(t, w.Close())
	return buf.Bytes()
}

func (files tree) zip(t testing.TB) []byte {
	var buf bytes.Buffer
	w := zip.NewWriter(&buf)
	for _, name := range files.names() {
		f, err := w.Create(name)
		must(t, err)
		io.WriteString(f, files[name])
	}
	must(t, w.Close())
	return buf.Bytes()
}

// zipOf archives members whose data is "x".
func zipOf(t testing.TB, headers ...*zip.FileHeader) []byte {
	var buf bytes.Buffer
	w := zip.NewWriter(&buf)
	for _, h := range headers {
		f, err := w.CreateHeader(h)
		must(t, err)
		io.WriteString(f, "x") // a directory refuses it
	}
	must(t, w.Close())
	return buf.Bytes()
}

func TestAFileIsUnpackedOnlyIfItIsAnArchive(t *testing.T) {
	cell := startCell(t)
	whole := tree{"model.safetensors": random(1, 5000), "m.pt": string(tree{"data.pkl": "x"}.zip(t)), "empty": "",
		"zeros.bin": string(make([]byte, 2048)), "text.jsonl.gz": string(gzipped([]byte("{}\n"))), "notes": "BZh is a magic number", "a.tar.md5": "sum"}
	archives := tree{"a.ZIP": string(tree{"z/1": random(2, 70_000), "z/empty": ""}.zip(t)), "b.tar.xz": string(xzed(t, tree{"x": "xz"}.tar(t))),
		"download": string(gzipped(tree{"t": "tar"}.tar(t)))}
	all, want := maps.Clone(whole), maps.Clone(whole)
	maps.Copy(all, archives)
	maps.Copy(want, tree{"z/1": random(2, 70_000), "z/empty": "", "x": "xz", "t": "tar", "piped": "zip"})
	dir, inputs := all.dir(t), []Input{stream(tree{"piped": "zip"}.zip(t))}
	for _, name := range all.names() {
		inputs = append(inputs, Path(filepath.Join(dir, name)))
	}
	mustImport(t, cell, "ds@v1", inputs...)
	check(t, cell, "ds@v1", want)

	for _, name := range []string{"page.tar.gz", "page.zip"} { // a download that went wrong
		_, err := Import(t.Context(), cell, "ds@v2", ImportOptions{}, Path(tree{name: "<html>404</html>"}.dir(t)+"/"+name))
		wantError(t, err, client.ErrInvalidArgument, "not a tar or zip archive")
	}
}

func TestAZipIsImportedWholeOrRefused(t *testing.T) {
	cell := startCell(t)
	files := tree{"a": "1"}
	plain := files.zip(t)
	lastPart := slices.Clone(plain)
	lastPart[len(plain)-18] = 2 // the number of its disk
	for name, c := range map[string]struct {
		data    []byte
		want    tree
		refusal string
	}{
		"self-extracting.zip": {data: slices.Concat([]byte("#!/bin/sh\n"), plain), want: files},
		"only-part.zip":       {data: slices.Concat([]byte("PK00"), plain), want: files},
		"tar.zip":             {data: tree{"in.zip": string(plain)}.tar(t), want: tree{"in.zip": string(plain)}},
		"best.pth.tar":        {data: []byte("\x80\x02pickle"), want: tree{"best.pth.tar": "\x80\x02pickle"}},
		"checkpoint.tar":      {data: plain, want: tree{"checkpoint.tar": string(plain)}},
		"split.zip":           {data: lastPart[5:], refusal: "split"},
		"concatenated.zip":    {data: slices.Concat(plain, tree{"b": "2"}.zip(t)), refusal: "concatenated"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Import(t.Context(), cell, name+"@v1", ImportOptions{}, Path(tree{name: string(c.data)}.dir(t)+"/"+name))
			if c.refusal != "" {
				wantError(t, err, client.ErrInvalidArgument, "is "+c.refusal)
				return
			}
			must(t, err)
			check(t, cell, name+"@v1", c.want)
		})
	}
}

func TestZipNamesAndModesOfEverySystem(t *testing.T) {
	cell := startCell(t)
	link, script := &zip.FileHeader{Name: "link"}, &zip.FileHeader{Name: `run\.sh`}
	link.SetMode(fs.ModeSymlink | 0o777)
	script.SetMode(0o750)
	unicode := binary.LittleEndian.AppendUint32([]byte{0x75, 0x70, 8, 0, 1}, crc32.ChecksumIEEE([]byte("\xc3\xa8")))
	mustImport(t, cell, "ds@v1", stream(zipOf(t, link, script, &zip.FileHeader{Name: "x"}, &zip.FileHeader{Name: `hollow\`}, &zip.FileHeader{Name: `win\caf` + "\x82"},
		&zip.FileHeader{Name: "\xc3\xa8", NonUTF8: true, Extra: append(unicode, "猫"...)})))
	d, _ := open(t, cell, "ds@v1")
	for name, mode := range map[string]fs.FileMode{"link": fs.ModeSymlink | 0o777, `run\.sh`: 0o750, "hollow": fs.ModeDir | 0o755, "win/café": 0o644, "猫": 0o644} {
		if e, err := d.Lookup(t.Context(), name); err != nil || e.Mode != mode {
			t.Errorf("%s has mode %v, want %v: %v", name, e.Mode, mode, err)
		}
	}
}

func TestExcludedEntriesAreNeitherCheckedNorStored(t *testing.T) {
	cell := startCell(t)
	dir := tree{"a": "1", ".git/config": "", "sub/b.tmp": "", "sub/b": "2"}.dir(t)
	must(t, os.Symlink("nowhere", dir+"/dangling.tmp"))
	o := ImportOptions{Exclude: []string{".git/", "*.tmp", "z/secret"}, Dereference: true}
	r, err := Import(t.Context(), cell, "ds@v1", o, Path(dir), stream(tree{"c": "3", "caf\xe9.tmp": "", "x/.git/HEAD": ""}.tar(t)),
		stream(zipOf(t, &zip.FileHeader{Name: "secret", Flags: 1}, &zip.FileHeader{Name: "open"})).Under("z"))
	must(t, err)
	if check(t, cell, "ds@v1", tree{"a": "1", "sub/b": "2", "c": "3", "z/open": "x"}); r.Excluded != 6 {
		t.Errorf("excluded %d entries, want 6", r.Excluded)
	}
	_, err = Import(t.Context(), cell, "ds@v2", o, stream(tree{"a.tmp": "1"}.tar(t, tar.Header{Name: "l", Typeflag: tar.TypeLink, Linkname: "a.tmp"})))
	wantError(t, err, client.ErrInvalidArgument, "which is excluded")
}

func TestAnImportAddsToItsBase(t *testing.T) {
	cell := startCell(t)
	v1 := tree{"big": random(1, 4<<20), "d/same size": "old", "d/resized": "old", "d/x.log": "log", "was a file": "f"}
	mustImport(t, cell, "ds@v1", stream(v1.tar(t, tar.Header{Name: "link", Typeflag: tar.TypeSymlink, Linkname: "big"},
		tar.Header{Name: "d/", Typeflag: tar.TypeDir, Mode: 0o750}, tar.Header{Name: "hollow/", Typeflag: tar.TypeDir, Mode: 0o755})))
	with := func(files, more tree) tree {
		files = maps.Clone(files)
		maps.Copy(files, more)
		return files
	}
	add := func(name string, o ImportOptions, inputs ...Input) ImportResult {
		t.Helper()
		r, err := Import(t.Context(), cell, name, o, inputs...)
		must(t, err)
		return r
	}

	changes, covered := tree{"d/same size": "new", "d/resized": "longer", "added": "a"}, int64(0)
	add("ds@v2", ImportOptions{Base: "ds@v1", Progress: func(p Progress) { covered = max(covered, p.Bytes) }}, stream(changes.tar(t)))
	d, _ := open(t, cell, "ds@v2")
	checkIndex(t, d, with(v1, changes))
	dir, err := d.Lookup(t.Context(), "d")
	if info := d.Info(); err != nil || dir.Mode.Perm() != 0o750 || info.Symlinks != 1 || info.Directories != 2 || covered > 1<<20 {
		t.Errorf("%+v; d has mode %v (%v); the import went through %d bytes", info, dir.Mode, err, covered)
	}

	// The volume has moved on from v1, and then holds a failed import that changed a file in place.
	_, err = Import(t.Context(), cell, "ds@v3", ImportOptions{Base: "ds@v2"}, stream(tree{"big": random(2, 4<<20), "was a file/x": ""}.tar(t)))
	wantError(t, err, client.ErrInvalidArgument, "both a directory and a file")
	for name, base := range map[string]string{"ds@v3": "ds@v1", "ds@v4": "default/ds@v1", "other@v1": "ds@v1"} {
		add(name, ImportOptions{Base: base, Exclude: []string{"*.log"}})
		want := maps.Clone(v1)
		delete(want, "d/x.log")
		d, _ := open(t, cell, name)
		checkIndex(t, d, want)
	}

	_, err = Import(t.Context(), cell, "ds@v5", ImportOptions{Base: "ds@v1"}, Path(t.TempDir()))
	wantError(t, err, client.ErrInvalidArgument, "no regular files")
	_, err = Import(t.Context(), cell, "new@v1", ImportOptions{Base: "ds@none"}, stream(changes.tar(t)))
	wantError(t, err, client.ErrNotFound, "the base")
}

func TestEachPatternThatMatchesNothingIsReported(t *testing.T) {
	var got []string
	o := ImportOptions{
		Exclude:   []string{"*.tmp", "x.*", "src/val", "keep/"}, // The first two match the same file.
		Unmatched: func(pattern string) { got = append(got, pattern) },
	}
	_, err := Import(t.Context(), startCell(t), "ds@v1", o, Path(tree{"keep": "1", "val/b": "2", "x.tmp": "3"}.dir(t)))
	if want := "src/val keep/"; err != nil || strings.Join(got, " ") != want {
		t.Errorf("got %q and %v, want %s", got, err, want)
	}
}
