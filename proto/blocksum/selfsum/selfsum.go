// Package selfsum makes test data that defeats CRCs: blocks that end in their own CRC32C, as some of
// ext4's do. All such blocks have the same CRC32C.
package selfsum

import (
	"encoding/binary"
	"slices"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// BodyLen is the length of a block without its checksum.
const BodyLen = layout.BlockSize - 4

// Blocks replaces the end of each block with the checksum of the rest, and returns data.
func Blocks(data []byte) []byte {
	for block := range slices.Chunk(data, layout.BlockSize) {
		binary.LittleEndian.PutUint32(block[BodyLen:], stripe.BlockCRC(block[:BodyLen]))
	}
	return data
}

// Is reports whether a block ends in its own checksum.
func Is(block []byte) bool {
	return binary.LittleEndian.Uint32(block[BodyLen:]) == stripe.BlockCRC(block[:BodyLen])
}
