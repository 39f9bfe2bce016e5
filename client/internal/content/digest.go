package content

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"hash"

	"strake/internal/layout"
	"strake/proto/stripe"
)

// LeafBlocks is the span of a leaf.
const LeafBlocks = 1 << 16

// These are the first byte of a leaf's hash input, by version. The root's first byte is one greater.
const (
	leafV1 = 0
	leafV2 = 2
)

var zeroBlock [layout.BlockSize]byte

// Zero is the checksum of a block of zeros.
var Zero = stripe.BlockCRC(zeroBlock[:])

// Digest computes a version 1 digest from the checksums of a volume's blocks, in
// ascending order. The zero value is ready. Not safe for concurrent use.
type Digest struct{ tree tree }

// Add takes one block's checksum. Blocks that are left out are zero.
func (d *Digest) Add(block layout.BlockNumber, crc uint32) {
	if crc != Zero {
		d.tree.add(leafV1, block, binary.LittleEndian.AppendUint32(nil, crc))
	}
}

// Sum returns the digest and how many blocks are not zero. Nothing may be added afterwards.
func (d *Digest) Sum() (digest [sha256.Size]byte, blocks uint64) { return d.tree.sum(leafV1) }

// EndLeaf is like [DigestV2.EndLeaf].
func (d *Digest) EndLeaf() (leaf [sha256.Size]byte, blocks uint64) { return d.tree.endLeaf() }

// AddLeaf takes a result of EndLeaf in place of the leaf's blocks.
func (d *Digest) AddLeaf(leaf [sha256.Size]byte, blocks uint64) { d.tree.addLeaf(leaf, blocks) }

// DigestV2 computes a version 2 digest from a volume's blocks, in ascending order. The
// zero value is ready. Not safe for concurrent use.
type DigestV2 struct{ tree tree }

// Add takes one block's bytes. Blocks that are left out are zero.
func (d *DigestV2) Add(block layout.BlockNumber, data []byte) {
	if !bytes.Equal(data, zeroBlock[:]) {
		d.tree.add(leafV2, block, data)
	}
}

// Sum returns the digest and how many blocks are not zero. Nothing may be added afterwards.
func (d *DigestV2) Sum() (digest [sha256.Size]byte, blocks uint64) { return d.tree.sum(leafV2) }

// Append takes the blocks of another digest, which all lie in later leaves.
func (d *DigestV2) Append(later *DigestV2) { d.tree.append(&later.tree) }

// EndLeaf ends the current leaf, and returns its hash and how many of its blocks are not zero.
// Blocks of later leaves may follow.
func (d *DigestV2) EndLeaf() (leaf [sha256.Size]byte, blocks uint64) { return d.tree.endLeaf() }

// AddLeaf takes a result of EndLeaf in place of the leaf's blocks.
func (d *DigestV2) AddLeaf(leaf [sha256.Size]byte, blocks uint64) { d.tree.addLeaf(leaf, blocks) }

// tree is the hash tree that both versions share.
type tree struct {
	leaves []byte             // hashes of the finished leaves
	leaf   hash.Hash          // the current leaf; nil before the first block
	first  layout.BlockNumber // the first block of the current leaf
	blocks uint64
	before uint64  // blocks before the current leaf
	number [8]byte // scratch space
}

func (t *tree) add(prefix byte, block layout.BlockNumber, value []byte) {
	if first := block / LeafBlocks * LeafBlocks; t.leaf == nil || first != t.first {
		t.closeLeaf()
		t.first, t.leaf, t.before = first, sha256.New(), t.blocks
		t.leaf.Write(binary.LittleEndian.AppendUint64([]byte{prefix}, uint64(first)))
	}
	t.leaf.Write(binary.LittleEndian.AppendUint64(t.number[:0], uint64(block)))
	t.leaf.Write(value)
	t.blocks++
}

func (t *tree) endLeaf() (leaf [sha256.Size]byte, blocks uint64) {
	if t.leaf == nil {
		return leaf, 0
	}
	t.closeLeaf()
	return [sha256.Size]byte(t.leaves[len(t.leaves)-sha256.Size:]), t.blocks - t.before
}

func (t *tree) addLeaf(leaf [sha256.Size]byte, blocks uint64) {
	t.closeLeaf()
	if blocks > 0 {
		t.leaves, t.blocks = append(t.leaves, leaf[:]...), t.blocks+blocks
	}
}

func (t *tree) append(later *tree) {
	t.closeLeaf()
	later.closeLeaf()
	t.leaves, t.blocks = append(t.leaves, later.leaves...), t.blocks+later.blocks
}

func (t *tree) closeLeaf() {
	if t.leaf != nil {
		t.leaves, t.leaf = t.leaf.Sum(t.leaves), nil
	}
}

func (t *tree) sum(prefix byte) (digest [sha256.Size]byte, blocks uint64) {
	t.closeLeaf()
	return sha256.Sum256(append([]byte{prefix + 1}, t.leaves...)), t.blocks
}
