package store

import (
	"encoding/binary"
	"testing"

	"strake/internal/layout"
	"strake/internal/vfs"
	"strake/proto/frame"
)

func TestAnIndexThatTookMuchStillCachesWhatIsRead(t *testing.T) {
	s := opened(t, formatted(t, vfs.NewMem(vfs.MemOptions{})))
	key := func(n int) []byte { return binary.BigEndian.AppendUint32([]byte("x"), uint32(n)) }
	const value = 16 << 10
	for n := range 4 * indexMemTableBytes / value { // memtables grow to their full size
		b := s.batch()
		ok(t, b.Set(key(n), make([]byte, value), nil))
		ok(t, s.index.commit(b))
	}
	db := s.index.db.(pebbleEngine).db
	ok(t, db.Compact(t.Context(), []byte("x"), []byte("y"), false))
	var read uint64
	for range 2 {
		before := s.Counters().ReadBytes
		for n := range 64 {
			_, _, err := s.index.get(key(n))
			ok(t, err)
		}
		read = s.Counters().ReadBytes - before
	}
	if read > 0 {
		t.Errorf("the same records again took %d bytes from the device", read)
	}
	ok(t, s.Close())
}

func TestOneLookAtAHeaderCachesTheChecksumsOfItsWholeUnit(t *testing.T) {
	s := opened(t, formatted(t, newMem()))
	ok(t, s.Create(testSpec(1)))
	const first, second = 3 * layout.BlockSize, 5 * spanBytes
	list := []Append{unitOf(1, 5, 1, 0, first), unitOf(1, 5, 2, first, second)}
	for _, a := range list {
		ok(t, s.Append(a))
	}
	ok(t, s.Finalize(testRef(1), 2, sealOf(list...)))
	_, err := s.CRCs(testRef(1), []frame.ReadRange{{Offset: 2 * spanBytes, Length: layout.BlockSize}}, nil)
	ok(t, err)
	for index, want := range []bool{false, true, true, true, true, false} { // it has a part of the first and the last
		var crcs [spanBlocks]uint32
		if got := s.crcs.get(testRef(1), uint32(index), &crcs); got != want {
			t.Errorf("span %d cached: %v, want %v", index, got, want)
		} else if got && crcs[0] != crcOf(list[1].Payload[index*spanBytes-first:]) {
			t.Errorf("span %d has other blocks' checksums", index)
		}
	}
	checkAll(t, s, list)
	ok(t, s.Close())
}

// The index's scheduler has no timer (see openPebble): flushes must begin compactions, and
// each that ends the next.
func TestAnIndexIsCompactedUnasked(t *testing.T) {
	s := opened(t, formatted(t, vfs.NewMem(vfs.MemOptions{})))
	db := s.index.db.(pebbleEngine).db
	for range 100 { // Pebble stops writes at 12 tables that overlap, until they are compacted
		b := s.batch()
		ok(t, b.Set([]byte("x"), nil, nil))
		ok(t, s.index.commit(b))
		ok(t, db.Flush())
	}
	if m := db.Metrics(); m.Compact.Count == 0 {
		t.Errorf("no compaction:\n%v", m)
	}
}
