package tarfmt

import "iter"

const (
	// padSize is the longest piece of padding. Readers load a piece into memory, and
	// archive/tar refuses more.
	padSize = 1 << 20
	// padRun is the longest run of pieces without a real member. Python's tarfile
	// recurses once for each piece.
	padRun = 30 * padSize
)

// Pad is a piece of padding: Size bytes at Offset, of which all but Header are zeros.
type Pad struct {
	Offset, Size int64
	Header       []byte
}

// Padding yields the pieces that make tar skip from start to end. A regular file must
// follow at end.
//
// A piece is a GNU long link name that is empty. It applies to the next member, which has
// no use for it, and unlike a PAX comment it is not kept in the reader's memory. A long gap
// is interrupted by entries for the directory "./". Pieces end at fixed offsets, so that
// most of them stay the same when a gap grows.
func Padding(start, end int64) iter.Seq[Pad] {
	return func(yield func(Pad) bool) {
		for at := start; at < end; {
			size := min(end, at-at%padSize+padSize) - at
			h := Header{Type: typeLongLink, Name: "././@LongLink", Size: size - Block, Mode: 0o644}
			if end-start > padRun && at%padRun == 0 {
				h, size = Header{Type: TypeDir, Name: "./", Mode: 0o755}, Block
			}
			if !yield(Pad{Offset: at, Size: size, Header: h.appendBlock(nil)}) {
				return
			}
			at += size
		}
	}
}
