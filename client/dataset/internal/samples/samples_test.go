package samples

import (
	"bytes"
	"context"
	"encoding/binary"
	"errors"
	"slices"
	"testing"

	"strake/client/dataset/internal/extsort"
	"strake/client/dataset/internal/index"
	"strake/client/dataset/internal/scan"
	"strake/internal/errs"
)

func must(t testing.TB, err error) {
	t.Helper()
	if err != nil {
		t.Fatal(err)
	}
}

// stored is the index of a file without samples, and of one whose line n has n%90+1 bytes.
type stored struct {
	trailer index.Trailer
	pages   []byte
	starts  []int64 // of the lines
	fetched int     // pages
}

func store(t testing.TB, lines int) *stored {
	dir, s := t.TempDir(), &stored{}
	w := NewWriter(func() *extsort.Sorter { return extsort.New(dir, 100_000) })
	defer w.Close()
	file := w.Scan("b.txt", scan.Text)
	for n := range lines {
		line := append(bytes.Repeat([]byte("x"), n%90+1), '\n')
		if n%11 == 0 {
			line = append(line, '\n')
		}
		must(t, file.Feed(line))
		s.starts = append(s.starts, s.trailer.Bytes)
		s.trailer.Bytes += int64(len(line))
	}
	_, _, err := file.End()
	must(t, err)
	var out bytes.Buffer
	s.trailer.Samples, err = w.Build(t.Context(), &out, s.files)
	must(t, err)
	s.pages, s.trailer.Files.Records, s.trailer.FilesEnd = out.Bytes(), 2, 1024+s.trailer.Bytes
	return s
}

func (s *stored) files(yield func(index.Record, error) bool) {
	if yield(index.Record{Key: "a"}, nil) {
		yield(index.Record{Number: 1, Key: "b.txt", Value: index.Value{Offset: 1024, Size: s.trailer.Bytes}}, nil)
	}
}

func (s *stored) open(t testing.TB) *Reader {
	r, err := NewReader(s.trailer, int64(len(s.pages)), func(_ context.Context, pages []int64, bufs [][]byte) error {
		for i, n := range pages {
			copy(bufs[i], s.pages[n*index.SamplePageSize:])
		}
		s.fetched += len(pages)
		return nil
	}, 0)
	must(t, err)
	return r
}

func TestALargeIndexIsSmallAndTakesOnePageForEachLevel(t *testing.T) {
	const lines = 1_000_000
	s := store(t, lines)
	r := s.open(t)
	_, err := r.Locate(t.Context(), []int64{lines / 2})
	must(t, err)
	if s.fetched != 3 || len(s.pages) > 3*lines {
		t.Errorf("a lookup read %d pages of an index of %d bytes", s.fetched, len(s.pages))
	}
	var numbers []int64
	for n := int64(lines - 1); n >= 0; n -= 37 {
		numbers = append(numbers, n)
	}
	found, err := r.Locate(t.Context(), numbers)
	must(t, err)
	for i, n := range numbers {
		if l := found[i]; l.Offset != s.starts[n] || l.Length != n%90+1 || l.File != 1 || l.FileOffset != 1024 {
			t.Fatalf("line %d starts at %d, but was located at %+v", n, s.starts[n], l)
		}
	}
	must(t, r.Verify(t.Context(), s.files))
}

func TestVerifyNoticesAChangeOfAnyByte(t *testing.T) {
	s := store(t, 3000)
	for i := range s.pages {
		s.pages[i] ^= 1 << (i % 8)
		if err := s.open(t).Verify(t.Context(), s.files); !errors.Is(err, errs.Corrupt) {
			t.Fatalf("byte %d: got %v", i, err)
		}
		s.pages[i] ^= 1 << (i % 8)
	}
}

// FuzzReader changes the pages and corrects their checksums.
func FuzzReader(f *testing.F) {
	intact := store(f, 3000)
	for at := 0; at < len(intact.pages); at += index.SamplePageSize {
		for offset := 12; offset < 48; offset += 3 {
			f.Add(uint(at+offset), []byte{0xff, 0x7f})
		}
	}
	f.Fuzz(func(t *testing.T, at uint, patch []byte) {
		s := &stored{trailer: intact.trailer, pages: slices.Clone(intact.pages)}
		copy(s.pages[at%uint(len(s.pages)):], patch)
		for page := range slices.Chunk(s.pages, index.SamplePageSize) {
			binary.LittleEndian.PutUint32(page[4:], index.Checksum(page[8:]))
		}
		r := s.open(t)
		found, err := r.Locate(t.Context(), []int64{0, 1, 127, 128, 2000, 2999})
		for _, err := range []error{err, r.Verify(t.Context(), s.files)} {
			if err != nil && !errors.Is(err, errs.Corrupt) {
				t.Fatal(err)
			}
		}
		for _, l := range found {
			for _, e := range append(l.Links, l.Extent) {
				if e.Offset < 0 || e.Length < 0 || l.FileOffset+e.Offset+e.Length > s.trailer.FilesEnd {
					t.Fatalf("%+v lies outside the files", l)
				}
			}
		}
	})
}
