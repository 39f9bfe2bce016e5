package workload

import (
	"bytes"
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"hash/fnv"
	"math/rand/v2"
)

// BlockSize is a volume's block in bytes.
const BlockSize = 4096

const magic = 0x6b6f6f6c2d61746b

var castagnoli = crc32.MakeTable(crc32.Castagnoli)

// Stamp identifies the content of a block. The zero Stamp stands for a block of zeros.
type Stamp struct {
	Block uint64 // the block's number
	Op    uint64 // the operation that wrote it, from 1
	Index uint64 // its position in that operation
}

// Fill writes a block that carries a stamp:
//
//	0 magic (8)  8 volume (8)  16 block (8)  24 op (8)  32 index (8)
//	40 noise derived from the stamp    4092 CRC32C of all earlier bytes
func Fill(p []byte, volume string, s Stamp) {
	fillOrdinary(p, volume, s)
	binary.LittleEndian.PutUint32(p[BlockSize-4:], crc32.Checksum(p[:BlockSize-4], castagnoli))
}

// fillOrdinary is Fill with more noise in place of the CRC.
func fillOrdinary(p []byte, volume string, s Stamp) {
	le := binary.LittleEndian
	for i, v := range []uint64{magic, nameOf(volume), s.Block, s.Op, s.Index} {
		le.PutUint64(p[8*i:], v)
	}
	noise := rand.NewPCG(s.Block, s.Op)
	for at := 40; at < BlockSize; at += 4 {
		le.PutUint32(p[at:], uint32(noise.Uint64()))
	}
}

// Read returns a block's stamp. It returns an error if the block is torn, or belongs to another volume or offset.
func Read(p []byte, volume string, block uint64) (Stamp, error) {
	le := binary.LittleEndian
	if isZero(p) {
		return Stamp{}, nil
	}
	s := Stamp{le.Uint64(p[16:]), le.Uint64(p[24:]), le.Uint64(p[32:])}
	switch {
	case le.Uint64(p) != magic:
		return s, fmt.Errorf("block %d is no block of a workload: it begins %x", block, p[:16])
	case le.Uint64(p[8:]) != nameOf(volume) || s.Block != block:
		return s, fmt.Errorf("block %d holds block %d of volume %x, operation %d", block, s.Block, le.Uint64(p[8:]), s.Op)
	case !isWhole(p, volume, s):
		return s, fmt.Errorf("block %d is torn: it says block %d, operation %d", block, s.Block, s.Op)
	}
	return s, nil
}

// isWhole compares every byte with what the stamp implies. The block's own CRC is not enough, because the
// XOR of three blocks also has a valid CRC.
func isWhole(p []byte, volume string, s Stamp) bool {
	const body = BlockSize - 4
	var want [BlockSize]byte
	fillOrdinary(want[:], volume, s)
	if !bytes.Equal(p[:body], want[:body]) {
		return false
	}
	return bytes.Equal(p[body:BlockSize], want[body:]) || binary.LittleEndian.Uint32(p[body:]) == crc32.Checksum(p[:body], castagnoli)
}

func isZero(p []byte) bool {
	for _, b := range p {
		if b != 0 {
			return false
		}
	}
	return true
}

func nameOf(volume string) uint64 {
	h := fnv.New64a()
	h.Write([]byte(volume))
	return h.Sum64()
}
