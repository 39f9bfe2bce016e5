package format

import (
	"encoding/binary"
	"hash/crc32"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// The cursor, which is the shard that a scrub passed last. It has no version: it is a
// hint, and a program that can't read it does without.
//
//	 0 10  the shard's key, as in the index (key.go)
//	10  4  CRC32C of all bytes before, little-endian
const (
	// CursorFile is its name in a device's directory.
	CursorFile = "SCRUB"
	// CursorLen is its length in bytes.
	CursorLen = shardKeyLen + 4
)

// AppendCursor appends the encoded cursor to b.
func AppendCursor(b []byte, k layout.ShardKey) []byte {
	b = AppendShardKey(b, KindShard, k)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[len(b)-shardKeyLen:], stripe.Castagnoli))
}

// DecodeCursor reads it. Error: Corrupt.
func DecodeCursor(b []byte) (layout.ShardKey, error) {
	k, ok := DecodeShardKey(b[:min(len(b), shardKeyLen)])
	if !ok || string(AppendCursor(nil, k)) != string(b) {
		return layout.ShardKey{}, errs.New(errs.Corrupt, "decode cursor", "no key with its checksum in %d bytes", len(b))
	}
	return k, nil
}
