package codec

import (
	"bytes"
	"testing"

	"strake/internal/errs"
	"strake/meta/state/internal/catalog"
)

func TestSkipStopsWhereReadDoes(t *testing.T) {
	var b bytes.Buffer
	n, err := Write(&b, catalog.New())
	if err != nil {
		t.Fatal(err)
	}
	if _, err := Read(bytes.NewReader(b.Bytes()), catalog.FirstCounted); err != nil {
		t.Errorf("read: %v", err)
	}
	b.WriteString("next")
	if err := Skip(&b); err != nil || b.String() != "next" {
		t.Errorf("skipping %d bytes left %q: %v", n, b.String(), err)
	}
}

func TestASnapshotOfANewerVersionIsRefused(t *testing.T) {
	tables, b := catalog.New(), bytes.Buffer{}
	tables.Version = 9
	if _, err := Write(&b, tables); err != nil {
		t.Fatal(err)
	}
	if _, err := Read(&b, 8); errs.KindOf(err) != errs.Version {
		t.Errorf("got %v, want a Version error", err)
	}
}

// FuzzUnmarshal checks that what Unmarshal accepts survives a round trip. FuzzRestore in
// package state covers whole snapshots.
func FuzzUnmarshal(f *testing.F) {
	sample, _ := Marshal(CellRecord{Cell: catalog.Cell{ID: 1}, Applied: 7})
	f.Add(sample)
	f.Fuzz(func(t *testing.T, b []byte) {
		var first, second CellRecord
		if Unmarshal(b, &first) != nil {
			return
		}
		again, err := Marshal(first)
		if err != nil || Unmarshal(again, &second) != nil || second.Applied != first.Applied || second.Last != first.Last {
			t.Errorf("%+v came back as %+v: %v", first, second, err)
		}
	})
}
