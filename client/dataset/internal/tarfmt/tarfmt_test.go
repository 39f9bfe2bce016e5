package tarfmt

import (
	"archive/tar"
	"bytes"
	"strings"
	"testing"
)

func TestArchiveTarReadsHeaders(t *testing.T) {
	headers := []Header{
		{Type: TypeFile, Name: "largest", Size: MaxNumber, Mode: 0o644, Time: MaxNumber},
		{Type: TypeFile, Name: "larger", Size: MaxNumber + 1},
	}
	for n := 1; n < 1100; n++ { // crosses each field's length, and the lengths at which a PAX record gains a digit
		name := strings.Repeat("x", n)
		headers = append(headers, Header{Type: TypeFile, Name: name + "/é"}, Header{Type: TypeDir, Name: "d/" + name + "/"},
			Header{Type: TypeSymlink, Name: "link", Target: name})
	}
	for _, want := range headers {
		p := want.Append(nil)
		r := bytes.NewReader(p)
		h, err := tar.NewReader(r).Next()
		if err != nil {
			t.Fatalf("%+v: %v", want, err)
		}
		got := Header{h.Typeflag, h.Name, h.Linkname, h.Size, h.Mode, h.ModTime.Unix()}
		if got != want || r.Len() != 0 || int64(len(p)) != want.Len() {
			t.Fatalf("got %+v in %d bytes, want %+v in %d", got, len(p), want, want.Len())
		}
	}
}

func TestPaddingCoversAnyGap(t *testing.T) {
	for _, gap := range [][2]int64{{0, Block}, {Block, 3 * Block}, {padSize - Block, padSize + Block}, {Block, padRun + 2*Block}} {
		start, end := gap[0], gap[1]
		data := make([]byte, end, end+Block)
		for p := range Padding(start, end) {
			copy(data[p.Offset:], p.Header)
		}
		r := tar.NewReader(bytes.NewReader(Header{Type: TypeFile, Name: "next"}.Append(data)[start:]))
		h, err := r.Next()
		if end-start > padRun {
			if err != nil || h.Name != "./" {
				t.Fatalf("%v: got %+v, %v; want the separator", gap, h, err)
			}
			h, err = r.Next()
		}
		if err != nil || h.Name != "next" {
			t.Errorf("%v: got %+v, %v", gap, h, err)
		}
	}
}
