package burst

import (
	"bytes"
	"errors"
	"reflect"
	"slices"
	"testing"

	"strake/internal/errs"
	"strake/proto/blocksum/selfsum"
)

// sample is a record of version 1, which every later release must read.
const sample = `{"crc32c":2298539056,"record":{"version":1,"tenant":"acme","save":"ckpt.run.s7.0a1b2c3d","rank":3,"size":100,"extents":[{"offset":0,"length":10,"crc32c":7},{"offset":64,"length":36,"crc32c":9}]}}`

func TestAStoredRecordIsRead(t *testing.T) {
	want := record{1, ID{"acme", "ckpt.run.s7.0a1b2c3d", 3}, 100, []extent{{0, 10, 7, 0}, {64, 36, 9, 0}}}
	if got, err := decodeRecord([]byte(sample)); err != nil || !reflect.DeepEqual(got, want) {
		text, _ := want.encode()
		t.Errorf("got %+v, %v from a sample that should be %s", got, err, text)
	}
	for i := range len(sample) {
		if _, err := decodeRecord([]byte(sample[:i])); !errors.Is(err, errs.Corrupt) {
			t.Errorf("the first %d bytes: %v", i, err)
		}
	}
	want.Version++
	text, _ := want.encode()
	if _, err := decodeRecord(text); !errors.Is(err, errs.Version) {
		t.Errorf("a newer version: %v", err)
	}
}

func TestExchangedBlocksWithOneCRCDoNotMatch(t *testing.T) {
	a, b := selfsum.Blocks(bytes.Repeat([]byte{1}, 4096)), selfsum.Blocks(bytes.Repeat([]byte{2}, 4096))
	x := extentOf(slices.Concat(a, b), 0)
	if !x.matches(slices.Concat(a, b)) || x.matches(slices.Concat(a, a)) {
		t.Error("the extent does not tell its data from a misdirected write")
	}
	x.Hash = 0
	if !x.matches(slices.Concat(a, b)) {
		t.Error("an extent without a hash refuses its data")
	}
}

func FuzzDecodeRecord(f *testing.F) {
	f.Add([]byte(sample))
	f.Fuzz(func(t *testing.T, text []byte) {
		r, err := decodeRecord(text)
		for _, x := range r.Extents {
			if err == nil && (x.Offset < 0 || x.Offset+x.Length > r.Size) {
				t.Errorf("accepted %+v in %d bytes", x, r.Size)
			}
		}
	})
}
