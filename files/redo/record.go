package redo

import (
	"encoding/binary"
	"slices"

	"strake/files"
	"strake/internal/errs"
)

type kind uint64

// The values are stored.
const (
	baseKind kind = 1 + iota
	writeKind
	resizeKind
	attributesKind
	receiptKind
	commitKind
	gapKind
)

// record has the fields that the package's comment describes.
type record struct {
	kind       kind
	a, b, c, d uint64
	data       []byte
}

func (r record) appendTo(encoded []byte) []byte {
	// Doubling copies a long log less often than append would. The margin is for a receipt and a commit.
	const margin = 256
	if cap(encoded)-len(encoded) < len(r.data) {
		encoded = slices.Grow(encoded, max(len(r.data), len(encoded))+margin)
	}
	for _, n := range [...]uint64{uint64(r.kind), r.a, r.b, r.c, r.d, uint64(len(r.data))} {
		encoded = binary.AppendUvarint(encoded, n)
	}
	return append(encoded, r.data...)
}

// nextRecord splits the first record off. It reports false unless the record is whole and valid.
func nextRecord(encoded []byte) (r record, rest []byte, ok bool) {
	var length uint64
	for _, field := range []*uint64{(*uint64)(&r.kind), &r.a, &r.b, &r.c, &r.d, &length} {
		value, n := binary.Uvarint(encoded)
		if n <= 0 {
			return r, nil, false
		}
		*field, encoded = value, encoded[n:]
	}
	outsideFile := (r.kind == writeKind || r.kind == resizeKind) && r.a > files.MaxFileBytes
	if r.kind < baseKind || r.kind > gapKind || outsideFile || length > uint64(len(encoded)) {
		return r, nil, false
	}
	r.data = encoded[:length]
	return r, encoded[length:], true
}

// Decode reads what Unsaved has returned. The whole result counts as unsaved.
func Decode(encoded []byte) (*Log, error) {
	l := &Log{}
	for rest := encoded; len(rest) > 0 || l.encoded == nil; {
		r, after, ok := nextRecord(rest)
		if !ok || l.encoded == nil && r.kind != baseKind {
			return nil, errs.New(errs.Corrupt, "", "a redo log has no valid record at byte %d", len(encoded)-len(rest))
		}
		l.add(r)
		rest = after
	}
	return l, nil
}
