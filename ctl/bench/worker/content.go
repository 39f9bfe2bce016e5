package worker

import (
	"bytes"
	"encoding/binary"
	"math/rand/v2"

	"strake/internal/errs"
	"strake/internal/layout"
)

const (
	// bodyBlocks is the number of distinct block bodies.
	bodyBlocks = 1024
	BodyBytes  = bodyBlocks * layout.BlockSize
	// contentSeed seeds the bodies. It is fixed so that every run uses the same bytes.
	contentSeed = 0x5712a4e
	// genShift splits a stamp: the block number is below this bit, and the generation is above.
	genShift = 40
)

// content generates and verifies the blocks of a benchmark. A block has this layout:
//
//	0        8                                          4096
//	| stamp  | body of (block mod 1024), never changing |
//	stamp: generation << 40 | block, big endian
//
// A write buffer can therefore be reused by updating only its stamps, 8 bytes per block, and a read can be
// verified at any offset.
type content struct{ body []byte }

func newContent() *content {
	c := &content{body: make([]byte, BodyBytes)}
	source := rand.NewPCG(contentSeed, 1)
	for i := 0; i < len(c.body); i += 8 {
		binary.LittleEndian.PutUint64(c.body[i:], source.Uint64())
	}
	return c
}

func stamp(block int64, gen uint64) uint64 { return gen<<genShift | uint64(block) }

func (c *content) bodyOf(block int64) []byte {
	return c.body[block%bodyBlocks*layout.BlockSize:][:layout.BlockSize]
}

// fill fills p with the content of the whole blocks that start at off.
func (c *content) fill(p []byte, off int64, gen uint64) {
	for at := 0; at < len(p); at += layout.BlockSize {
		copy(p[at:], c.bodyOf((off+int64(at))/layout.BlockSize))
	}
	c.stamp(p, off, gen)
}

// stamp sets the stamps of a buffer whose bodies are already correct.
func (c *content) stamp(p []byte, off int64, gen uint64) {
	block := off / layout.BlockSize
	for at := 0; at < len(p); at += layout.BlockSize {
		binary.BigEndian.PutUint64(p[at:], stamp(block, gen))
		block++
	}
}

// checkEnds verifies the stamps of the first and the last block.
func (c *content) checkEnds(p []byte, off int64, gen uint64) error {
	for _, at := range [2]int{0, len(p) - layout.BlockSize} {
		block := (off + int64(at)) / layout.BlockSize
		if got, want := binary.BigEndian.Uint64(p[at:]), stamp(block, gen); got != want {
			return stampError(block, got, want)
		}
	}
	return nil
}

// compare verifies one whole block.
func (c *content) compare(p []byte, block int64, gen uint64) error {
	if got, want := binary.BigEndian.Uint64(p), stamp(block, gen); got != want {
		return stampError(block, got, want)
	}
	if !bytes.Equal(p[8:layout.BlockSize], c.bodyOf(block)[8:]) {
		return errs.New(errs.Corrupt, "check what was read", "block %d has its stamp and wrong bytes", block)
	}
	return nil
}

func stampError(block int64, got, want uint64) error {
	return errs.New(errs.Corrupt, "check what was read", "block %d begins with %#x, want %#x", block, got, want)
}
