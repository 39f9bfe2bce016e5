package format

import (
	"encoding/binary"
	"hash/crc32"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/stripe"
)

// The cursor records the shard that a scrub finished last. It has no version, because it is only a hint, and a
// program that cannot read it can ignore it.
//
//	 0 10  the shard's key, as in the index (key.go)
//	10  4  CRC32C of all bytes before, little-endian
const (
	// CursorFile is the name of the cursor's file in a device's directory.
	CursorFile = "SCRUB"
	// CursorLen is the length of an encoded cursor in bytes.
	CursorLen = shardKeyLen + 4
)

// AppendCursor appends the encoded cursor to b.
func AppendCursor(b []byte, k layout.ShardKey) []byte {
	b = AppendShardKey(b, KindShard, k)
	return binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[len(b)-shardKeyLen:], stripe.Castagnoli))
}

// DecodeCursor decodes a cursor. Errors are of kind Corrupt.
func DecodeCursor(b []byte) (layout.ShardKey, error) {
	k, ok := DecodeShardKey(b[:min(len(b), shardKeyLen)])
	if !ok || string(AppendCursor(nil, k)) != string(b) {
		return layout.ShardKey{}, errs.New(errs.Corrupt, "decode cursor", "no key with its checksum in %d bytes", len(b))
	}
	return k, nil
}
