package filetree

import (
	"archive/tar"
	"bytes"
	"errors"
	"io"
	"strings"
	"testing"
)

func TestSparseFilesReadBackFromTheTarStream(t *testing.T) {
	var many []piece
	for i := range uint64(maxRegions + 1) {
		many = append(many, piece{off: (2*i + i/8) * tarBlock, n: tarBlock})
	}
	var stream bytes.Buffer
	w := &tarWriter{Writer: tar.NewWriter(&stream), raw: &stream}
	files := []struct {
		name   string
		size   int64
		pieces []piece
	}{
		{"dense", 5000, []piece{{n: 4096}, {off: 4096, n: 904}}},
		{"only a hole", 1 << 20, nil},
		{"größe/" + strings.Repeat("GNU.Sparse.name=", 20), 8<<20 + 3, []piece{{off: 4096, n: 4096}, {off: 8 << 20, n: 3}}},
		{"ends in a hole", 1 << 20, []piece{{n: 4096}}},
		{"too many regions", 32 << 20, many},
	}
	want := map[string][]byte{}
	for _, f := range files {
		want[f.name] = make([]byte, f.size)
		content, err := w.beginFile(&tar.Header{Format: tar.FormatPAX, Typeflag: tar.TypeReg, Name: f.name, Size: f.size}, f.pieces)
		for i := 0; err == nil && i < len(f.pieces); i++ {
			p := f.pieces[i]
			data := bytes.Repeat([]byte{byte(i%255 + 1)}, int(p.n))
			copy(want[f.name][p.off:], data)
			err = content.add(p.off, data)
		}
		if err = errors.Join(err, content.finish()); err != nil {
			t.Fatal(err)
		}
		if f.name == "ends in a hole" && stream.Len() > 32<<10 {
			t.Errorf("17 KiB of data take %d bytes", stream.Len())
		}
	}
	if err := w.Close(); err != nil {
		t.Fatal(err)
	}
	r := tar.NewReader(&stream)
	for _, f := range files {
		h, err := r.Next()
		if err != nil || h.Name != f.name {
			t.Fatalf("%s: got %+v, %v", f.name, h, err)
		}
		if got, err := io.ReadAll(r); err != nil || !bytes.Equal(got, want[f.name]) {
			t.Errorf("%s differs (%v)", f.name, err)
		}
	}
}
