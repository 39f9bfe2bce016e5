package cache

import (
	"encoding/binary"
	"hash/crc32"
	"iter"
	"math/bits"

	"github.com/zeebo/xxh3"
)

// A slot's record in the index file. Integers are little-endian.
//
//	0        4         8      16        24       32      40       44     64          320    512
//	| "SKNC" | version | cell | segment | number | valid | CRC32C | zero | checksums | zero |
//
// The slot holds the bytes from number*SlotSize of the segment. Bit i of valid says that
// block i is present. The CRC32C covers the 40 bytes before it. Each of the 64 checksums is
// the low half of XXH3(block i) xor XXH3(cell, segment, number, i, the block's offset in its volume),
// where each number takes 8 bytes. Stale content of a slot therefore reads as a miss, and so does a block
// that a wrong extent map points to. A CRC would not be enough: it is the same for all blocks that end in
// their own CRC.
const (
	// Version is the version of the records. Those of another version are ignored, and their blocks
	// are fetched again. Version 1 had CRCs, which cannot show that a slot holds the right block.
	Version = 2
	// BlockSize is the unit of checksums and of fills.
	BlockSize = 4096
	// SlotSize is the unit of allocation and eviction.
	SlotSize = 64 * BlockSize

	recordSize  = 512
	headerSize  = 44
	checksumsAt = 64
	magic       = "SKNC"
)

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Key identifies the content of a slot.
type Key struct {
	Cell, Segment uint64
	Number        uint64 // address in the segment, divided by SlotSize
}

func (k Key) append(b []byte) []byte {
	le := binary.LittleEndian
	return le.AppendUint64(le.AppendUint64(le.AppendUint64(b, k.Cell), k.Segment), k.Number)
}

// Span is a non-empty range of bytes within one slot.
type Span struct {
	Key
	Start, End int
	// Origin is the offset in the volume of the span's first byte, less Start.
	Origin int64
}

// Aligned returns the span widened to whole blocks.
func (s Span) Aligned() Span {
	return Span{s.Key, s.Start / BlockSize * BlockSize, (s.End + BlockSize - 1) / BlockSize * BlockSize, s.Origin}
}

// Len returns the span's length in bytes.
func (s Span) Len() int { return s.End - s.Start }

// touched returns the blocks that the span overlaps, and covered those that it contains.
func (s Span) touched() blocks { return blockRange(s.Start/BlockSize, (s.End+BlockSize-1)/BlockSize) }
func (s Span) covered() blocks { return blockRange((s.Start+BlockSize-1)/BlockSize, s.End/BlockSize) }

// blocks is a set of the blocks of a slot.
type blocks uint64

func blockRange(first, end int) blocks {
	if end <= first {
		return 0
	}
	return (1<<(end-first) - 1) << first
}

func (b blocks) bytes() int64 { return int64(bits.OnesCount64(uint64(b))) * BlockSize }

// spans yields the runs of consecutive blocks. They have no Origin.
func (b blocks) spans(key Key) iter.Seq[Span] {
	return func(yield func(Span) bool) {
		for left := b; left != 0; {
			first := bits.TrailingZeros64(uint64(left))
			end := first + bits.TrailingZeros64(^uint64(left>>first))
			if !yield(Span{Key: key, Start: first * BlockSize, End: end * BlockSize}) {
				return
			}
			left &^= blockRange(first, end)
		}
	}
}

func encodeHeader(key Key, valid blocks) []byte {
	le := binary.LittleEndian
	b := append(make([]byte, 0, headerSize), magic...)
	b = le.AppendUint64(key.append(le.AppendUint32(b, Version)), uint64(valid))
	return le.AppendUint32(b, crc32.Checksum(b, castagnoli))
}

// decodeHeader decodes the start of a record. It reports false for an unused or damaged one.
func decodeHeader(b []byte) (Key, blocks, bool) {
	le := binary.LittleEndian
	if len(b) < headerSize || string(b[:4]) != magic || le.Uint32(b[4:]) != Version || le.Uint32(b[40:]) != crc32.Checksum(b[:40], castagnoli) {
		return Key{}, 0, false
	}
	return Key{le.Uint64(b[8:]), le.Uint64(b[16:]), le.Uint64(b[24:])}, blocks(le.Uint64(b[32:])), true
}

// checksums returns the encoded checksums of data, which holds the aligned span s.
func checksums(s Span, data []byte) []byte {
	sums, identity := make([]byte, 0, len(data)/BlockSize*4), s.append(make([]byte, 0, 40))
	for at := 0; at < len(data); at += BlockSize {
		le, inSlot := binary.LittleEndian, s.Start+at
		name := le.AppendUint64(le.AppendUint64(identity, uint64(inSlot/BlockSize)), uint64(s.Origin+int64(inSlot)))
		sums = le.AppendUint32(sums, uint32(xxh3.Hash(data[at:at+BlockSize])^xxh3.Hash(name)))
	}
	return sums
}

func dataOffset(slot int32, s Span) int64 { return int64(slot)*SlotSize + int64(s.Start) }
func recordOffset(slot int32) int64       { return int64(slot) * recordSize }
func checksumOffset(slot int32, s Span) int64 {
	return recordOffset(slot) + checksumsAt + int64(s.Start/BlockSize*4)
}
