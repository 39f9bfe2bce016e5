package dcp

import (
	"bytes"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"testing"

	"strake/client/checkpoint"
	"strake/internal/errs"
)

// The Python tests load exports with PyTorch.

// sample returns metadata that PyTorch 2.6 has pickled, and ranks that hold what it describes.
func sample(t testing.TB) ([]byte, []checkpoint.Rank) {
	p, err := os.ReadFile("testdata/metadata.v1")
	if err != nil {
		t.Fatal(err)
	}
	return p, []checkpoint.Rank{{Bytes: 5<<30 + 864}, {Bytes: 12}}
}

func TestStoredMetadataIsDecoded(t *testing.T) {
	m, err := decodeMetadata(sample(t))
	if err != nil {
		t.Fatal(err)
	}
	var got string
	for _, it := range m.items {
		got += fmt.Sprintln(it.name, it.isTensor, it.shape, it.rank, it.offset, it.bytes)
	}
	if want := "w true [2 3] 0 0 12\nstep false [864] 0 5368709120 864\nw true [2 3] 1 0 12\n"; got != want {
		t.Errorf("got\n%swant\n%s", got, want)
	}
}

func TestForeignAndIncompleteMetadataIsRefused(t *testing.T) {
	p, ranks := sample(t)
	for n := range len(p) {
		if _, err := decodeMetadata(p[:n], ranks); !errors.Is(err, errs.Version) {
			t.Fatalf("the first %d bytes: %v", n, err)
		}
	}
	for _, short := range [][]checkpoint.Rank{ranks[:1], {ranks[0], {Bytes: 11}}} {
		if _, err := decodeMetadata(p, short); !errors.Is(err, errs.Corrupt) {
			t.Errorf("ranks %v: %v", short, err)
		}
	}
	fiveRows := bytes.Replace(p, []byte{opInt1, 4, opInt1, 3}, []byte{opInt1, 5, opInt1, 3}, 1)
	if _, err := decodeMetadata(fiveRows, ranks); !errors.Is(err, errs.Corrupt) {
		t.Errorf("a tensor without its last row: %v", err)
	}
}

func TestDamagedMetadataDecodesOrGivesATypedError(t *testing.T) {
	p, ranks := sample(t)
	for i := range p {
		for _, b := range []byte{0, 0xff, opMark, opPop, opTuple, opBuild, opGet1, opLong1, opSetItems} {
			damaged := bytes.Clone(p)
			damaged[i] = b
			if _, err := decodeMetadata(damaged, ranks); err != nil && !errors.Is(err, errs.Version) && !errors.Is(err, errs.Corrupt) {
				t.Fatalf("byte %d set to %#x: %v", i, b, err)
			}
		}
	}
}

func TestAPrivateDirectoryIsOnlyItsOwners(t *testing.T) {
	path := filepath.Join(t.TempDir(), "out")
	d, err := openDirectory(path, true)
	if err != nil {
		t.Fatal(err)
	}
	defer d.close()
	if err := errors.Join(d.write(metadataFile, func(io.Writer) error { return nil }), d.complete(nil, metadataFile)); err != nil {
		t.Fatal(err)
	}
	for _, name := range []string{path, filepath.Join(path, metadataFile)} {
		if info, err := os.Stat(name); err != nil || info.Mode()&0o077 != 0 {
			t.Errorf("%s: %v, %v", name, info, err)
		}
	}
}

func TestADirectoryIsReusedOnlyAfterAnInterruption(t *testing.T) {
	path := filepath.Join(t.TempDir(), "new", "out")
	open := func(want error) directory {
		t.Helper()
		d, err := openDirectory(path, false)
		if !errors.Is(err, want) {
			t.Fatalf("got %v, want %v", err, want)
		}
		return d
	}
	empty := func(io.Writer) error { return nil }
	killed := open(nil)
	open(errs.Busy)
	if err := errors.Join(killed.write(rankFile(7), empty), killed.Close()); err != nil {
		t.Fatal(err)
	}
	d := open(nil)
	err := errors.Join(d.write(metadataFile, empty), d.complete(nil, metadataFile))
	d.close()
	if left, _ := os.ReadDir(path); err != nil || len(left) != 1 || left[0].Name() != metadataFile {
		t.Fatalf("the directory has %v, %v", left, err)
	}
	open(errs.AlreadyExists)
}

func FuzzDecodeMetadata(f *testing.F) {
	p, ranks := sample(f)
	f.Add(p)
	f.Fuzz(func(t *testing.T, p []byte) {
		m, err := decodeMetadata(p, ranks)
		if err != nil {
			return
		}
		for _, it := range m.items {
			if it.bytes > 0 && it.offset+it.bytes > ranks[it.rank].Bytes {
				t.Errorf("accepted %d bytes at %d of rank %d", it.bytes, it.offset, it.rank)
			}
		}
	})
}
