package store

import (
	"testing"

	"strake/chunkd/store/internal/crccache"
	"strake/internal/layout"
	"strake/proto/frame"
)

func TestOneLookAtAHeaderCachesTheChecksumsOfItsWholeUnit(t *testing.T) {
	s := opened(t, formatted(t, newMem()))
	ok(t, s.Create(testSpec(1)))
	const first, second = 3 * layout.BlockSize, 5 * crccache.SpanBytes
	list := []Append{unitOf(1, 5, 1, 0, first), unitOf(1, 5, 2, first, second)}
	for _, a := range list {
		ok(t, s.Append(a))
	}
	ok(t, s.Finalize(testRef(1), 2, sealOf(list...)))
	_, err := s.CRCs(testRef(1), []frame.ReadRange{{Offset: 2 * crccache.SpanBytes, Length: layout.BlockSize}}, nil)
	ok(t, err)
	_, row, err := s.table.Find(testRef(1))
	ok(t, err)
	for index, want := range []bool{false, true, true, true, true, false} { // it has a part of the first and the last
		span := frame.ReadRange{Offset: layout.ShardOffset(index) * crccache.SpanBytes, Length: crccache.SpanBytes}
		if crcs, got := s.reader.Checksums.Append(nil, row.Version, span); got != want {
			t.Errorf("span %d cached: %v, want %v", index, got, want)
		} else if got && crcs[0].CRC != crcOf(list[1].Payload[index*crccache.SpanBytes-first:]) {
			t.Errorf("span %d has other blocks' checksums", index)
		}
	}
	checkAll(t, s, list)
	ok(t, s.Close())
}
