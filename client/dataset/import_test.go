package dataset

import (
	"archive/tar"
	"archive/zip"
	"bytes"
	"compress/gzip"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"

	"github.com/klauspost/compress/zstd"

	"strake/client"
	"strake/client/dataset/internal/tarfmt"
)

func gzipped(p []byte) []byte {
	var buf bytes.Buffer
	w := gzip.NewWriter(&buf)
	w.Write(p)
	w.Close()
	return buf.Bytes()
}

func zstded(t *testing.T, p []byte) []byte {
	w, err := zstd.NewWriter(nil, zstd.WithEncoderConcurrency(1))
	must(t, err)
	return w.EncodeAll(p, nil)
}

func TestImportKeepsEveryKindOfEntry(t *testing.T) {
	cell := startCell(t)
	long := strings.Repeat(strings.Repeat("é", 120)+"/", 3) + "leaf"
	files := tree{"a/1": "one", "a-b": "dash", "a/b/big": random(1, batchSize+700), "empty": "", "new\nline": "x", long: "deep",
		strings.Repeat("p", 150) + "/" + strings.Repeat("n", 100): "prefix", "sparse": string(make([]byte, 20000)) + "end"}
	dir := files.dir(t)
	must(t, os.Chmod(dir+"/a/1", 0o751))
	must(t, os.Mkdir(dir+"/hollow", 0o700))
	must(t, os.Symlink(long, dir+"/link"))
	must(t, os.Symlink("../elsewhere", dir+"/out"))
	must(t, os.Link(dir+"/a-b", dir+"/twin"))
	must(t, syscall.Mkfifo(dir+"/fifo", 0o600))
	files["twin"] = files["a-b"]
	archive := filepath.Join(t.TempDir(), "all.tar")
	must(t, exec.Command("tar", "cSf", archive, "-C", dir, ".").Run())

	for name, source := range map[string]string{"dir@v1": dir, "tar@v1": archive} {
		if r := importWith(t, cell, name, ImportOptions{KeepLinks: true}, Path(source)); r.Skipped != 1 || r.Symlinks != 2 || r.ExternalSymlinks != 1 || r.Directories != 7 {
			t.Errorf("%s: %+v", name, r)
		}
		d, vol := open(t, cell, name)
		checkIndex(t, d, files)
		for _, command := range [][]string{gnuTar, pythonTar} {
			out := extract(t, vol, command)
			checkTree(t, command[0], readTree(t, out), files)
			file, _ := os.Stat(out + "/a/1")
			hollow, err := os.Stat(out + "/hollow")
			must(t, err)
			if target, _ := os.Readlink(out + "/link"); target != long || file.Mode() != 0o751 || !file.ModTime().Equal(testTime) || hollow.Mode().Perm() != 0o700 {
				t.Errorf("%s, %s: link to %q, file %v at %v, directory %v", name, command[0], target, file.Mode(), file.ModTime(), hollow.Mode())
			}
		}
	}
}

func TestImportJoinsShardsOfAnyCompression(t *testing.T) {
	cell := startCell(t)
	shard := func(name string) []byte {
		return tree{name: name}.tar(t, tar.Header{Name: "./d/", Typeflag: tar.TypeDir, Mode: 0o755})
	}
	mustImport(t, cell, "ds@v1", stream(gzipped(shard("./d/1"))), stream(zstded(t, shard("/d//2"))),
		stream(slices.Concat(shard("BZh3"), shard("4"))), stream(shard("4")).Under("sub"))
	want := tree{"d/1": "./d/1", "d/2": "/d//2", "BZh3": "BZh3", "4": "4", "sub/4": "4"}
	check(t, cell, "ds@v1", want)

	_, vol := open(t, cell, "ds@v1")
	mustImport(t, cell, "copy@v1", Tar("export", export(vol)))
	check(t, cell, "copy@v1", want)
}

func TestImportDereferences(t *testing.T) {
	cell, dir := startCell(t), t.TempDir()
	must(t, os.Symlink(tree{"x": "data"}.dir(t), dir+"/link"))
	_, err := Import(t.Context(), cell, "ds@v1", ImportOptions{}, Path(dir))
	wantError(t, err, client.ErrInvalidArgument, "no regular files")
	_, err = Import(t.Context(), cell, "ds@v1", ImportOptions{Dereference: true}, Path(dir))
	must(t, err)
	check(t, cell, "ds@v1", tree{"link/x": "data"})

	must(t, os.Symlink(".", dir+"/loop"))
	_, err = Import(t.Context(), cell, "ds@v2", ImportOptions{Dereference: true}, Path(dir))
	wantError(t, err, client.ErrInvalidArgument, "leads back")
}

func TestBadInputIsRefusedAndLosesNothing(t *testing.T) {
	cell := startCell(t)
	files := tree{"a": random(1, 3000), "b": random(2, 3000)}
	good := files.tar(t)
	mustImport(t, cell, "ds@v1", stream(good))
	flip := func(p []byte, at int) []byte {
		p = slices.Clone(p)
		p[at] ^= 1
		return p
	}
	zipped, second := gzipped(good), 512+3072
	for name, c := range map[string]struct {
		input []byte
		kind  client.Kind
		text  string
	}{
		"empty":               {nil, client.ErrInvalidArgument, "is empty"},
		"no members":          {tree{}.tar(t), client.ErrInvalidArgument, "no regular files"},
		"text":                {[]byte("hello\n"), client.ErrInvalidArgument, "not a tar"},
		"random":              {[]byte(random(3, 5000)), client.ErrInvalidArgument, "not a tar"},
		"zip":                 {[]byte("PK\x03\x04...."), client.ErrCorrupt, "zip"},
		"corrupt zip":         {flip(files.zip(t), 1000), client.ErrCorrupt, `corrupt in "a"`},
		"encrypted zip":       {zipOf(t, &zip.FileHeader{Name: "a", Flags: 1}), client.ErrInvalidArgument, `"a" is encrypted`},
		"zip with dot dot":    {zipOf(t, &zip.FileHeader{Name: `..\a`}), client.ErrInvalidArgument, `contains ".."`},
		"cut xz":              {xzed(t, good)[:2000], client.ErrCorrupt, "truncated"},
		"corrupt xz":          {flip(xzed(t, good), 2000), client.ErrCorrupt, "corrupt"},
		"cut in data":         {good[:1000], client.ErrCorrupt, `truncated in or after "a"`},
		"cut in alignment":    {good[:second-1], client.ErrCorrupt, "truncated"},
		"cut between members": {good[:second], client.ErrCorrupt, "truncated"},
		"cut in header":       {good[:second+100], client.ErrCorrupt, "truncated"},
		"cut gzip":            {zipped[:len(zipped)-4], client.ErrCorrupt, "truncated"},
		"cut zstd":            {zstded(t, good)[:2000], client.ErrCorrupt, "truncated"},
		"corrupt header":      {flip(good, second), client.ErrCorrupt, "corrupt"},
		"corrupt gzip":        {flip(zipped, len(zipped)-6), client.ErrCorrupt, "checksum"},
		"trailing garbage":    {slices.Concat(good, []byte(random(4, 600))), client.ErrCorrupt, "corrupt"},
		"continued member":    {slices.Concat(tarfmt.Header{Type: 'M', Name: "rest", Size: 512}.Append(nil), good), client.ErrInvalidArgument, "tar type 'M'"},
		"duplicate":           {files.tar(t, tar.Header{Name: "./a"}), client.ErrInvalidArgument, `"a" occurs twice`},
		"file and directory":  {tree{"a": "", "a-b": "", "a/c": ""}.tar(t), client.ErrInvalidArgument, "both a directory"},
		"dot dot":             {tree{"x/../../y": ""}.tar(t), client.ErrInvalidArgument, `contains ".."`},
		"not UTF-8":           {tree{"caf\xe9": ""}.tar(t), client.ErrInvalidArgument, `"caf\xe9" is not valid UTF-8`},
		"long part":           {tree{strings.Repeat("x", 256): ""}.tar(t), client.ErrTooLarge, "limit is 255"},
		"long name":           {tree{strings.Repeat("x/", 2048) + "x": ""}.tar(t), client.ErrTooLarge, "limit is 4095"},
		"empty link":          {files.tar(t, tar.Header{Name: "l", Typeflag: tar.TypeSymlink}), client.ErrInvalidArgument, "target is empty"},
		"dangling hard link":  {files.tar(t, tar.Header{Name: "l", Typeflag: tar.TypeLink, Linkname: "z"}), client.ErrInvalidArgument, "hard link"},
	} {
		t.Run(name, func(t *testing.T) {
			_, err := Import(t.Context(), cell, "ds@v2", ImportOptions{}, stream(c.input))
			wantError(t, err, c.kind, c.text)
		})
	}
	_, err := Import(t.Context(), cell, "ds@v1", ImportOptions{}, stream(good))
	wantError(t, err, client.ErrExists, "tag exists")
	_, err = Import(t.Context(), cell, "ds", ImportOptions{}, stream(good))
	wantError(t, err, client.ErrInvalidArgument, "no tag")
	_, err = Import(t.Context(), cell, "ds@v2", ImportOptions{}, Path(t.TempDir()+"/missing"))
	wantError(t, err, client.ErrNotFound, "missing")
	_, err = Import(t.Context(), cell, "ds@v2", ImportOptions{TempDir: t.TempDir() + "/missing"}, stream(good))
	wantError(t, err, client.ErrNotFound, "temporary file")

	check(t, cell, "ds@v1", files)
	mustImport(t, cell, "ds@v2", stream(good))
	check(t, cell, "ds@v2", files)
}

func TestFileThatChangesDuringImportIsRefused(t *testing.T) {
	cell := startCell(t)
	for name, change := range map[string]func(path string) error{
		"rewritten": func(path string) error { return os.WriteFile(path, []byte("DATA"), 0) },
		"shortened": func(path string) error { return os.Truncate(path, 1) },
		"grown":     func(path string) error { return os.Truncate(path, 9) },
		"removed":   os.Remove,
	} {
		dir, changed := tree{"f": "data"}.dir(t), false
		_, err := Import(t.Context(), cell, "ds@"+name, ImportOptions{Progress: func(Progress) {
			if !changed { // the file has been listed, but not read
				changed = true
				must(t, change(dir+"/f"))
			}
		}}, Path(dir))
		wantError(t, err, client.ErrConflict, "/f changed during the import")
	}
}

func TestVolumeWithOtherDataIsRefused(t *testing.T) {
	cell, ctx := startCell(t), t.Context()
	files := tree{"a": random(1, 20000)}
	scribble := func(volume string, offset int64) {
		vol, err := cell.Open(ctx, volume, client.OpenOptions{Write: true})
		must(t, err)
		_, err = vol.WriteAt([]byte("precious"), offset)
		must(t, err)
		must(t, vol.Close())
	}
	for _, volume := range []string{"disk", "empty"} {
		_, err := cell.CreateVolume(ctx, volume, client.VolumeOptions{Size: 8192})
		must(t, err)
	}
	mustImport(t, cell, "empty@v1", stream(files.tar(t)))
	mustImport(t, cell, "untagged@v1", stream(files.tar(t)))
	must(t, cell.RemoveSnapshot(ctx, "untagged@v1"))
	for volume, offset := range map[string]int64{"disk": 0, "empty": 10000, "untagged": 0} {
		scribble(volume, offset)
		_, err := Import(ctx, cell, volume+"@v2", ImportOptions{}, stream(files.tar(t)))
		wantError(t, err, client.ErrConflict, "the volume "+volume)
		vol, err := cell.Open(ctx, volume, client.OpenOptions{})
		must(t, err)
		if data, _ := io.ReadAll(io.NewSectionReader(vol, offset, 8)); string(data) != "precious" {
			t.Errorf("%s now holds %q", volume, data)
		}
		must(t, vol.Close())
	}
}
