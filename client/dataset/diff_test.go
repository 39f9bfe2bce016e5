package dataset

import (
	"archive/tar"
	"errors"
	"fmt"
	"maps"
	"strings"
	"testing"

	"strake/client"
	"strake/client/dataset/internal/index"
)

// diffText returns the changes as "+added -removed ~changed", and the bytes that were compared.
func diffText(t *testing.T, cell *client.Cell, from, to string) (_ string, compared int64) {
	t.Helper()
	var words []string
	must(t, Diff(t.Context(), cell, from, to, DiffOptions{Progress: func(n int64) { compared += n }}, func(c Change) error {
		switch {
		case c.Old == nil:
			words = append(words, "+"+c.New.Name)
		case c.New == nil:
			words = append(words, "-"+c.Old.Name)
		default:
			words = append(words, "~"+c.New.Name)
		}
		return nil
	}))
	return strings.Join(words, " "), compared
}

// withSameChecksum changes data by a multiple of the polynomial of CRC32C.
func withSameChecksum(t *testing.T, data string, at int) string {
	p := []byte(data)
	for i, b := range []byte{0xf1, 0x76, 0xec, 0x05, 0x01} {
		p[at+i] ^= b
	}
	if index.Checksum(p) != index.Checksum([]byte(data)) {
		t.Fatal("the checksum has changed")
	}
	return string(p)
}

func TestDiffComparesContentsWhereverTheyLie(t *testing.T) {
	cell := startCell(t)
	link := func(name, target string) tar.Header {
		return tar.Header{Name: name, Typeflag: tar.TypeSymlink, Linkname: target}
	}
	first := tree{"big": random(1, 3<<20), "crc": random(2, comparedBytes+9000), "empty": "", "gone": "1", "grown": "1", "n": "1", "o": "1"}
	for i := range comparedPairs {
		first[fmt.Sprint("many/", i)] = ""
	}
	second := maps.Clone(first)
	delete(second, "gone")
	maps.Copy(second, tree{"added": random(3, 5000), "crc": withSameChecksum(t, first["crc"], comparedBytes+100), "grown": "12", "n": "2"})
	mustImport(t, cell, "d@v1", stream(first.tar(t, link("a/same", "x"), link("z", "n"))))
	for _, name := range []string{"d@v2", "d@v3", "other@v2"} {
		mustImport(t, cell, name, stream(second.tar(t, link("a/same", "x"), link("z", "o"), link("gone", "n"))))
	}
	const forward = "+added ~crc -gone ~grown ~n +gone ~z"
	for _, c := range []struct {
		from, to, want string
		mostCompared   int64
	}{
		{"d@v1", "d@v2", forward, 100 << 10},
		{"d@v2", "d@v1", "-added ~crc +gone ~grown ~n -gone ~z", 100 << 10},
		{"d@v1", "d@v1", "", 0},
		{"d@v2", "d@v3", "", 100 << 10},
		{"d@v1", "other@v2", forward, 8 << 20},
		{"d@v2", "other@v2", "", 8 << 20},
	} {
		if got, compared := diffText(t, cell, c.from, c.to); got != c.want || compared > c.mostCompared {
			t.Errorf("%s to %s: got %q after %d bytes, want %q after at most %d", c.from, c.to, got, compared, c.want, c.mostCompared)
		}
	}
	stop := errors.New("stop")
	if err := Diff(t.Context(), cell, "d@v1", "d@v2", DiffOptions{}, func(Change) error { return stop }); err != stop {
		t.Errorf("got %v, want the caller's error", err)
	}
}
