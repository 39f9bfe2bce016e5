package index

import (
	"encoding/binary"
	"hash/crc32"
	"slices"

	"strake/chunkd/format"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum"
	"strake/proto/stripe"
)

// The value of a stripe record. Little-endian, frozen:
//
//	..  the stripe header, as it came from the writer
//	4n  blocksum.Hash of each block of this shard's unit, or NoHash
//	 4  CRC32C of the header's last four bytes and of the hashes
//
// The last two fields are optional, and occur only on a device whose superblock has version 2.
// The CRC leaves the rest of the header out, because a header ends in its own CRC32C and so would
// not affect it.
const wordLen = 4

// Record is a stripe record, read in place.
type Record struct {
	format.View
	Header []byte
	hashes []byte // empty if the record has none
}

// EncodeRecord returns the value of a stripe record. Without hashes, that is header itself.
func EncodeRecord(header []byte, hashes []uint32) []byte {
	if len(hashes) == 0 {
		return header
	}
	value := slices.Grow(slices.Clip(header), (len(hashes)+1)*wordLen)
	for _, hash := range hashes {
		value = binary.LittleEndian.AppendUint32(value, hash)
	}
	return binary.LittleEndian.AppendUint32(value, crc32.Checksum(value[len(header)-wordLen:], stripe.Castagnoli))
}

// DecodeRecord reads the value of a stripe record. Errors are of kind Corrupt or Version.
func DecodeRecord(value []byte) (Record, error) {
	n, ok := stripe.Length(value)
	if !ok {
		n = len(value) // ParseView says what is wrong
	}
	view, err := format.ParseView(value[:n])
	if err != nil {
		return Record{}, err
	}
	r := Record{View: view, Header: value[:n:n]}
	if n == len(value) {
		return r, nil
	}
	end := n + r.Blocks()*wordLen
	if end == n || len(value) != end+wordLen || crc32.Checksum(value[n-wordLen:end], stripe.Castagnoli) != binary.LittleEndian.Uint32(value[end:]) {
		return Record{}, errs.New(errs.Corrupt, "read stripe record", "its block hashes are damaged")
	}
	r.hashes = value[n:end]
	return r, nil
}

// Blocks returns the number of blocks in the unit.
func (r *Record) Blocks() int { return int(r.Unit / layout.BlockSize) }

// Hash returns the hash of the unit's i-th block, or NoHash.
func (r *Record) Hash(i int) uint32 {
	if len(r.hashes) == 0 {
		return blocksum.NoHash
	}
	return binary.LittleEndian.Uint32(r.hashes[i*wordLen:])
}

// Sums returns the sums of the unit's blocks.
func (r *Record) Sums() ([]blocksum.Sum, error) {
	h, _, err := stripe.Decode(r.Header)
	if err != nil {
		return nil, err
	}
	tags, first := blocksum.TagsFrom(h, r.Shard, r.Offset), blocksum.Place{ShardKey: r.Key(), Offset: r.Offset}
	sums := make([]blocksum.Sum, r.Blocks())
	for i := range sums {
		sums[i] = blocksum.Sum{CRC: r.BlockCRC(i), Hash: blocksum.Bind(r.Hash(i), first.Plus(i)), Tag: tags.Next()}
	}
	return sums, nil
}

// Verify checks a unit's bytes against their CRCs and hashes.
func (r *Record) Verify(unit []byte) error {
	if err := r.View.Verify(unit); err != nil {
		return err
	}
	for i := range r.Blocks() {
		if want := r.Hash(i); want != blocksum.NoHash && blocksum.Hash(unit[i*layout.BlockSize:][:layout.BlockSize]) != want {
			return errs.New(errs.Corrupt, "", "block %d of the unit: hash mismatch", i)
		}
	}
	return nil
}
