package blocksum

import (
	"encoding/binary"

	"strake/internal/errs"
	"strake/internal/layout"
)

// The sums in the reply to a Read, if frame.Reply.Sums is set. They are the end of the reply's
// meta: they follow the stripe headers, if any, and replace the list of CRCs. Little-endian, frozen:
//
//	12n  for each block of the ranges: CRC32C (4), bound hash (4), tag (4)
//	  4  the shard's revision
const (
	sumLen      = 12
	crcLen      = 4
	revisionLen = 4
)

// Revision counts the beginnings and ends of the changes to a shard's stored blocks since its device
// was opened. It is odd during a change.
type Revision uint32

// Changing reports whether a change was in progress.
func (r Revision) Changing() bool { return r%2 == 1 }

// EncodedLen returns the length of the encoded sums of n blocks.
func EncodedLen(n int) int { return n*sumLen + revisionLen }

// AppendReply appends encoded sums to a reply's meta.
func AppendReply(meta []byte, sums []Sum, revision Revision) []byte {
	le := binary.LittleEndian
	for _, s := range sums {
		meta = le.AppendUint32(meta, s.CRC)
		meta = le.AppendUint32(meta, s.Hash)
		meta = le.AppendUint32(meta, uint32(s.Tag))
	}
	return le.AppendUint32(meta, uint32(revision))
}

// Reply holds the sums of a reply's blocks. It refers to the reply's meta.
type Reply struct {
	// Complete is false if the server sent only CRCs. There are then no hashes, tags or revision.
	Complete bool
	Revision Revision

	encoded []byte
}

// DecodeReply reads the sums for a payload of the given length, and returns the meta that precedes
// them. If complete is false, all of meta must be a list of CRCs. Error: Corrupt.
func DecodeReply(meta []byte, payload int, complete bool) (_ Reply, rest []byte, _ error) {
	blocks := payload / layout.BlockSize
	switch from := len(meta) - EncodedLen(blocks); {
	case complete && from >= 0:
		end := len(meta) - revisionLen
		return Reply{true, Revision(binary.LittleEndian.Uint32(meta[end:])), meta[from:end]}, meta[:from], nil
	case !complete && len(meta) == blocks*crcLen:
		return Reply{encoded: meta}, nil, nil
	}
	return Reply{}, nil, errs.New(errs.Corrupt, "check reply", "%d bytes of checksums for %d bytes", len(meta), payload)
}

// At returns the sum of the reply's i-th block.
func (r *Reply) At(i int) Sum {
	le := binary.LittleEndian
	if !r.Complete {
		return Sum{CRC: le.Uint32(r.encoded[i*crcLen:])}
	}
	b := r.encoded[i*sumLen:][:sumLen]
	return Sum{CRC: le.Uint32(b), Hash: le.Uint32(b[4:]), Tag: Tag(le.Uint32(b[8:]))}
}
