package blocksum

import (
	"github.com/zeebo/xxh3"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// NoHash stands for the hash of a block that was stored without one. Hash and Bind never give it
// to any other block.
const NoHash = 0

// Sum is what a chunk server knows of the block at one place. The zero value is a hole: no stripe
// covers the place.
type Sum struct {
	CRC  uint32
	Hash uint32 // bound to the place, or NoHash
	Tag  Tag
}

// Place is where a block is stored. A rebuild does not change it.
type Place struct {
	layout.ShardKey
	Offset layout.ShardOffset
}

// Plus returns the place that lies n blocks further on in the shard.
func (p Place) Plus(n int) Place {
	p.Offset += layout.ShardOffset(n) * layout.BlockSize
	return p
}

// Hash returns the hash of a block's content.
func Hash(block []byte) uint32 { return max(1, uint32(xxh3.Hash(block))) }

// AppendHashes appends the Hash of each block of a unit to dst.
func AppendHashes(dst []uint32, unit []byte) []uint32 {
	for ; len(unit) > 0; unit = unit[layout.BlockSize:] {
		dst = append(dst, Hash(unit[:layout.BlockSize]))
	}
	return dst
}

// Bind combines a Hash with the block's place.
func Bind(hash uint32, at Place) uint32 {
	if hash == NoHash {
		return NoHash
	}
	inSegment := uint64(at.Offset) | uint64(at.Shard) // an offset's low 12 bits are zero
	return max(1, hash^uint32(mix(mix(uint64(at.Segment))^inSegment)))
}

// Digest combines the hashes of a unit's blocks, in order. A writer sends it with the unit, so the
// hashes that the server computes and stores are known to be the writer's.
func Digest(hashes []uint32) uint32 {
	digest := uint64(len(hashes))
	for _, hash := range hashes {
		digest = mix(digest ^ uint64(hash))
	}
	return max(1, uint32(digest))
}

// mix is a permutation in which every bit of x affects the low half of the result.
func mix(x uint64) uint64 {
	const odd = 0x9e3779b97f4a7c15
	x = (x ^ x>>32) * odd
	x = (x ^ x>>32) * odd
	return x ^ x>>32
}

// IsHole reports whether no stripe covers the place.
func (s Sum) IsHole() bool { return s == Sum{} }

// Matches reports whether block is what was written at the place.
func (s Sum) Matches(block []byte, at Place) bool {
	return s.hashMatches(block, at) && stripe.BlockCRC(block) == s.CRC
}

func (s Sum) hashMatches(block []byte, at Place) bool {
	return s.Hash == NoHash || Bind(Hash(block), at) == s.Hash
}

// Spoil flips one bit of a wrong block that would pass its CRC, and reports whether it did. A CRC
// detects every single flipped bit. So code that knows only the CRC, such as an older client,
// rejects exactly this block and still uses its neighbours.
func (s Sum) Spoil(block []byte, at Place) bool {
	if s.hashMatches(block, at) || stripe.BlockCRC(block) != s.CRC {
		return false
	}
	block[0] ^= 1
	return true
}

// SpoilUnwritten flips one bit of a block of zeros that no stripe covers. Such a place was never written, but
// would pass for any block that has the CRC of zeros, as the parity of blocks with equal CRCs can.
func (s Sum) SpoilUnwritten(block []byte) {
	if s.IsHole() && [layout.BlockSize]byte(block) == [layout.BlockSize]byte{} {
		block[0] ^= 1
	}
}
