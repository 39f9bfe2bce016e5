package dataset

import (
	"archive/tar"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"testing/fstest"
	"testing/iotest"

	"strake/client"
	"strake/e2e/inprocess"
)

func linkTo(name, target string) tar.Header {
	return tar.Header{Typeflag: tar.TypeSymlink, Name: name, Linkname: target}
}

func importAndOpen(t *testing.T, files tree, extra ...tar.Header) *Dataset {
	cell := startCell(t)
	importWith(t, cell, "d@v1", ImportOptions{KeepLinks: true}, stream(files.tar(t, extra...)))
	d, _ := open(t, cell, "d@v1")
	return d
}

func TestADatasetIsAStandardFS(t *testing.T) {
	files := tree{"a.txt": "0123456789", "a/b/c": "nested", "a/empty": "", "a-b": "sorts before a/", "é x": "y"}
	d := importAndOpen(t, files, linkTo("a/link", "../a.txt"), tar.Header{Typeflag: tar.TypeDir, Name: "bare/"})
	fsys := d.FS(t.Context())
	must(t, fstest.TestFS(fsys, append(files.names(), "a/link", "bare")...))

	dir := t.TempDir()
	must(t, os.CopyFS(dir, fsys))
	checkTree(t, "os.CopyFS", readTree(t, dir), files)

	for url, status := range map[string]int{"/a/link": http.StatusPartialContent, "/a/": http.StatusOK, "/no": http.StatusNotFound} {
		request, reply := httptest.NewRequest("GET", url, nil), httptest.NewRecorder()
		request.Header.Set("Range", "bytes=2-4")
		http.FileServerFS(fsys).ServeHTTP(reply, request)
		if reply.Code != status || status == http.StatusPartialContent && reply.Body.String() != "234" {
			t.Errorf("GET %s: got %d %q, want status %d", url, reply.Code, reply.Body, status)
		}
	}

	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	if _, err := fs.ReadFile(d.FS(ctx), "a.txt"); !errors.Is(err, context.Canceled) {
		t.Errorf("with a canceled context: got %v", err)
	}
}

func TestTheFSFollowsLinksOnlyWithinTheDataset(t *testing.T) {
	d := importAndOpen(t, tree{"dir/f": "data"},
		linkTo("alias", "dir"), linkTo("dir/dangling", "no"), linkTo("up", "../f"), linkTo("absolute", "/dir/f"))
	fsys := d.FS(t.Context())
	if data, err := fs.ReadFile(fsys, "alias/f"); string(data) != "data" || err != nil {
		t.Errorf("a file behind a link: got %q and %v", data, err)
	}
	if target, err := fs.ReadLink(fsys, "alias/dangling"); target != "no" || err != nil {
		t.Errorf("a link behind a link: got %q and %v", target, err)
	}
	if _, err := fs.ReadLink(fsys, "dir/f"); err == nil {
		t.Error("ReadLink accepts a regular file")
	}
	for _, name := range []string{"no", "dir/f/below", "dir/dangling", "up", "absolute"} {
		_, standard := fsys.Open(name)
		_, native := d.Resolve(t.Context(), name)
		if !errors.Is(standard, fs.ErrNotExist) || !errors.Is(native, fs.ErrNotExist) {
			t.Errorf("%s: got %v and %v, want fs.ErrNotExist", name, standard, native)
		}
	}
}

func TestTheFSTreatsLinksAsLinuxDoes(t *testing.T) {
	d := importAndOpen(t, tree{"dir/f": "data"},
		linkTo("good", "dir/"), linkTo("slash", "dir/f/"), linkTo("dot", "dir/f/."), linkTo("back", "dir/f/../f"))
	fsys := d.FS(t.Context())
	_, err := fs.ReadFile(fsys, "good/f")
	must(t, err)
	if info, err := fs.Lstat(fsys, "good"); err != nil || info.Size() != int64(len("dir/")) {
		t.Errorf("got %v and %v, want the length of the target as the size", info, err)
	}
	for _, name := range []string{"slash", "dot", "back"} {
		if _, err := fsys.Open(name); !os.IsNotExist(err) {
			t.Errorf("%s uses a file as a directory: got %v", name, err)
		}
		_, err := d.Resolve(t.Context(), name) // as released
		must(t, err)
	}
}

func TestTheFSListsADirectoryOfSeveralPages(t *testing.T) {
	files := tree{}
	for i := range 2 * dirPageEntries {
		files[fmt.Sprint(i)] = ""
	}
	got, err := fs.Glob(importAndOpen(t, files).FS(t.Context()), "*")
	if err != nil || !slices.Equal(got, files.names()) {
		t.Errorf("got %d names and %v, want %d", len(got), err, len(files))
	}
}

// BenchmarkCopy compares io.Copy with native reads of 4 MiB.
func BenchmarkCopy(b *testing.B) {
	const size, step = 64 << 20, 4 << 20
	ctx, cell := b.Context(), inprocess.Start(b, inprocess.Options{Direct: true}).Dial()
	_, err := Import(ctx, cell, "d@v1", ImportOptions{}, stream(tree{"f": random(1, size)}.tar(b)))
	must(b, err)
	d, _ := open(b, cell, "d@v1")
	b.Run("ReadAt", func(b *testing.B) {
		b.SetBytes(size)
		buffer := make([]byte, step)
		for b.Loop() {
			e, err := d.Lookup(ctx, "f")
			for offset := int64(0); offset < size && err == nil; offset += step {
				_, err = d.ReadAt(ctx, e, buffer, offset)
			}
			must(b, err)
		}
	})
	b.Run("CopyOut", func(b *testing.B) {
		b.SetBytes(size)
		for b.Loop() {
			f, err := d.FS(ctx).Open("f")
			must(b, err)
			_, err = io.Copy(io.Discard, f)
			must(b, errors.Join(err, f.Close()))
		}
	})
}

// meteredSource counts the ranges and the bytes that one goroutine reads.
type meteredSource struct {
	Source
	ranges, bytes int
}

func (s *meteredSource) ReadBatch(ctx context.Context, ranges []client.Range) error {
	for _, r := range ranges {
		s.ranges++
		s.bytes += len(r.Buf)
	}
	return s.Source.ReadBatch(ctx, ranges)
}

func TestSmallConsecutiveReadsTakeFewRequests(t *testing.T) {
	files := tree{"large": random(1, 4<<20+7), "small": random(2, 300)}
	d := importAndOpen(t, files)
	src := &meteredSource{Source: d.src}
	d.src = src
	large, err := d.FS(t.Context()).Open("large")
	must(t, err)
	var got []byte
	for p := make([]byte, 4001); err == nil; {
		var n int
		n, err = large.Read(p)
		got = append(got, p[:n]...)
	}
	if err != io.EOF || string(got) != files["large"] || src.ranges > 16 || src.bytes != len(got) {
		t.Errorf("read %d bytes, with %d requests for %d bytes: %v", len(got), src.ranges, src.bytes, err)
	}
	small, err := d.FS(t.Context()).Open("small")
	must(t, err)
	must(t, iotest.TestReader(small, []byte(files["small"])))
}
