package index

import (
	"bytes"
	"context"
	"encoding/binary"
	"fmt"
	"slices"
	"strings"
	"testing"

	"strake/internal/errs"
)

func testKey(i, padding int) string { return fmt.Sprintf("%07d%s", 2*i, strings.Repeat("k", padding)) }

func testValue(i int) Value {
	return Value{Mode: TypeFile | 0o644, Time: int64(i), Offset: int64(i) << 20, Size: 7}
}

func build(t testing.TB, records, padding int) ([]byte, Tree) {
	var buf bytes.Buffer
	b := NewBuilder(&buf)
	for i := range records {
		if err := b.Add(testKey(i, padding), testValue(i)); err != nil {
			t.Fatal(err)
		}
	}
	tree, err := b.EndTree()
	if err != nil {
		t.Fatal(err)
	}
	return buf.Bytes(), tree
}

func readerOf(data []byte, fetches *int) *Reader {
	return NewReader(func(_ context.Context, pages []int64, bufs [][]byte) error {
		*fetches++
		for i, n := range pages {
			copy(bufs[i], data[n*PageSize:])
		}
		return nil
	}, int64(len(data)/PageSize), 0)
}

func TestTreesOfAnyDepthFindEveryRecord(t *testing.T) {
	for _, c := range []struct{ records, padding int }{{0, 0}, {1, 0}, {5000, 0}, {4, maxKey - 7}, {10, maxKey - 7}, {600, maxKey - 7}} {
		data, tree := build(t, c.records, c.padding)
		r, n := readerOf(data, new(int)), 0
		for scanned, err := range r.Scan(t.Context(), tree, 0, tree.Records) {
			want := Record{int64(n), testKey(n, c.padding), testValue(n)}
			byKey, found, findErr := r.Find(t.Context(), tree, want.Key)
			byNumber, getErr := r.Get(t.Context(), tree, want.Number)
			if err != nil || findErr != nil || getErr != nil || !found || scanned != want || byKey != want || byNumber[0] != want {
				t.Fatalf("%v: record %d is wrong: %v, %v, %v", c, n, err, findErr, getErr)
			}
			n++
			if next, found, err := r.Find(t.Context(), tree, fmt.Sprintf("%07d", 2*n-1)); found || err != nil || next.Number != int64(n) {
				t.Fatalf("%v: a missing key gives %d, %v, %v; want %d", c, next.Number, found, err, n)
			}
		}
		if first, found, _ := r.Find(t.Context(), tree, ""); n != c.records || found || first.Number != 0 || len(r.cache) > r.capacity {
			t.Errorf("%v: scanned %d, first is %d, %d pages cached", c, n, first.Number, len(r.cache))
		}
	}
}

func TestScanReadsAhead(t *testing.T) {
	data, tree := build(t, 12000, 100)
	fetches := 0
	for _, err := range readerOf(data, &fetches).Scan(t.Context(), tree, 0, tree.Records) {
		if err != nil {
			t.Fatal(err)
		}
	}
	if pages := len(data) / PageSize; fetches > pages/8 {
		t.Errorf("%d fetches for %d pages", fetches, pages)
	}
}

func TestMisplacedOrFlippedPageIsRefused(t *testing.T) {
	data, _ := build(t, 100, 0)
	if _, err := decodePage(data, 1); errs.KindOf(err) != errs.Corrupt {
		t.Errorf("page 0 as page 1: %v", err)
	}
	for i := 0; i < len(data); i += 1 + i/64 {
		data[i] ^= 1 << (i % 8)
		if _, err := decodePage(data, 0); errs.KindOf(err) != errs.Corrupt {
			t.Fatalf("a flipped bit in byte %d: %v", i, err)
		}
		data[i] ^= 1 << (i % 8)
	}
}

// FuzzPages overwrites part of a tree of three levels and repairs the checksums, so that
// the reader meets any structure.
func FuzzPages(f *testing.F) {
	original, tree := build(f, 30, 3000)
	f.Add(uint32(0), []byte{}, "0000010")
	f.Add(uint32(tree.Root*PageSize+12), []byte{0}, "")
	f.Add(uint32(pageHeader), []byte{0xff, 0xff, 0xff}, "0")
	f.Fuzz(func(t *testing.T, at uint32, patch []byte, key string) {
		data := slices.Clone(original)
		copy(data[int(at)%len(data):], patch)
		for p := range slices.Chunk(data, PageSize) {
			binary.LittleEndian.PutUint32(p[4:], Checksum(p[8:]))
		}
		check := func(r Record, err error) {
			if err != nil && errs.KindOf(err) != errs.Corrupt || r.Number < 0 || r.Number > tree.Records {
				t.Fatalf("record %d, %v", r.Number, err)
			}
		}
		r := readerOf(data, new(int))
		record, _, err := r.Find(t.Context(), tree, key)
		check(record, err)
		_, err = r.Get(t.Context(), tree, 0, 17, 29)
		check(Record{}, err)
		for record, err := range r.Scan(t.Context(), tree, 0, tree.Records) {
			check(record, err)
		}
	})
}

func FuzzTrailer(f *testing.F) {
	valid := Trailer{State: Complete, FilesEnd: 1024, MembersEnd: 1024, Offset: 4096, Pages: 2, Files: Tree{1, 0}, Nodes: Tree{1, 1}, Bytes: 5}
	f.Add(valid.Encode()[:200])
	f.Fuzz(func(t *testing.T, head []byte) {
		const end = 1 << 20
		p := make([]byte, TrailerSize)
		copy(p, head)
		binary.LittleEndian.PutUint32(p[12:], Checksum(p[trailerBody:]))
		got, err := DecodeTrailer(p, end)
		if err != nil {
			return
		}
		again, err := DecodeTrailer(got.Encode(), end)
		if err != nil || again != got || got.State != Copying && got.Offset+got.Pages*PageSize > end {
			t.Fatalf("%+v became %+v, %v", got, again, err)
		}
	})
}
