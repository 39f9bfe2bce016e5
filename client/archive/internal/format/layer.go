package format

import (
	"bytes"
	"cmp"
	"crypto/sha256"
	"encoding/binary"
	"slices"
)

// A layer's object is a header, and then the data of each entry that is not a hole.
//
//	0          8         10        42
//	| STRKLAYR | block   | SHA-256 | more entries | 4 KiB | 4 KiB | ...
//
// Block numbers count from the chunk's start, ascend, and are little-endian.
const (
	layerMagic = "STRKLAYR"
	entryBytes = 2 + sha256.Size

	// MaxLayers limits the requests that reading a chunk takes.
	MaxLayers = 32
	// compactShare limits the unchanged blocks that a new layer takes over from sparse old ones
	// to 1/compactShare of the changed blocks.
	compactShare = 8
)

// Entry is a block of a layer. The zero Hash marks a hole, which hides the older layers' data.
type Entry struct {
	Block int
	Hash  Hash
}

// IsHole reports whether the block is zero.
func (e Entry) IsHole() bool { return e.Hash == Hash{} }

// HeaderBytes is the length of the layer's header.
func (l Layer) HeaderBytes() int64 { return int64(len(layerMagic) + l.Entries*entryBytes) }

// HasSize reports whether size is a possible size of the layer's object.
func (l Layer) HasSize(size int64) bool {
	if l.Bytes != 0 {
		return size == l.Bytes
	}
	return size >= l.HeaderBytes() && (size-l.HeaderBytes())%BlockBytes == 0
}

// EncodeHeader returns the header of a layer.
func EncodeHeader(entries []Entry) []byte {
	p := append(make([]byte, 0, Layer{Entries: len(entries)}.HeaderBytes()), layerMagic...)
	for _, e := range entries {
		p = append(binary.LittleEndian.AppendUint16(p, uint16(e.Block)), e.Hash[:]...)
	}
	return p
}

// DecodeHeader decodes the header of a layer. Error: Corrupt.
func DecodeHeader(p []byte, l Layer, sum Hasher) ([]Entry, error) {
	if int64(len(p)) != l.HeaderBytes() || l.Name(p, sum) != l.SHA256 || !bytes.HasPrefix(p, []byte(layerMagic)) {
		return nil, Corrupt("the header does not match its SHA-256")
	}
	entries, blocks := make([]Entry, 0, l.Entries), ascending{end: ChunkBlocks, step: 1}
	for raw := range slices.Chunk(p[len(layerMagic):], entryBytes) {
		e := Entry{int(binary.LittleEndian.Uint16(raw)), Hash(raw[2:])}
		if !blocks.next(int64(e.Block)) {
			return nil, Corrupt("the header is malformed")
		}
		entries = append(entries, e)
	}
	return entries, nil
}

// SalvageHeader is DecodeHeader for a whole object. It returns the entries even with an error
// if it can restore the header by hashing the blocks again.
func SalvageHeader(object []byte, l Layer, sum Hasher) ([]Entry, error) {
	if int64(len(object)) < l.HeaderBytes() {
		return nil, Corrupt("the object is truncated")
	}
	header, data := bytes.Clone(object[:l.HeaderBytes()]), object[l.HeaderBytes():]
	entries, err := DecodeHeader(header, l, sum)
	if err == nil {
		return entries, nil
	}
	for raw := range slices.Chunk(header[copy(header, layerMagic):], entryBytes) {
		if Hash(raw[2:]) != (Hash{}) && len(data) >= BlockBytes {
			*(*Hash)(raw[2:]), data = HashBlock(data[:BlockBytes]), data[BlockBytes:]
		}
	}
	entries, _ = DecodeHeader(header, l, sum) // nil if that did not help
	return entries, err
}

var zeroBlock [BlockBytes]byte

// IsZero reports whether a block is all zeros.
func IsZero(p []byte) bool { return bytes.Equal(p, zeroBlock[:]) }

// HashBlock returns the hash that an Entry stores for a block.
func HashBlock(p []byte) Hash {
	if IsZero(p) {
		return Hash{}
	}
	return sha256.Sum256(p)
}

// Source says where the content of a block is stored.
type Source struct {
	Hash   Hash
	Layer  int   // counted from 1; 0 means no layer lists the block
	Offset int64 // in the decoded layer
}

// Overlay is the result of stacking a chunk's layers.
type Overlay struct {
	Layers []Layer
	Blocks [ChunkBlocks]Source
}

// Add puts a layer on top.
func (o *Overlay) Add(l Layer, entries []Entry) {
	o.Layers = append(o.Layers, l)
	offset := l.HeaderBytes()
	for _, e := range entries {
		o.Blocks[e.Block] = Source{e.Hash, len(o.Layers), offset}
		if !e.IsHole() {
			offset += BlockBytes
		}
	}
}

// Delta decides how to store the next version of the chunk, whose blocks have the given hashes.
// It returns the old layers to keep, and the entries of a new layer on top of them, if one is needed.
func (o *Overlay) Delta(hashes *[ChunkBlocks]Hash) (keep []Layer, entries []Entry) {
	changed, empty := 0, true
	live := make([]int, len(o.Layers)+1) // by Source.Layer: the number of unchanged blocks that the layer supplies
	for i, old := range o.Blocks {
		empty = empty && hashes[i] == Hash{}
		if hashes[i] != old.Hash {
			changed++
		} else {
			live[old.Layer]++
		}
	}
	if empty {
		return nil, nil
	} else if changed == 0 {
		return o.Layers, nil
	}
	dropped := o.chooseDropped(live, changed/compactShare)
	for i, l := range o.Layers {
		if !dropped[i+1] {
			keep = append(keep, l)
		}
	}
	for i, old := range o.Blocks {
		if e := (Entry{i, hashes[i]}); (e.Hash != old.Hash || dropped[old.Layer]) && (len(keep) > 0 || !e.IsHole()) {
			entries = append(entries, e)
		}
	}
	return keep, entries
}

// chooseDropped picks the layers whose live blocks move to the new one: those that are mostly
// dead, within a budget of blocks, and the smallest if there would be too many.
func (o *Overlay) chooseDropped(live []int, budget int) []bool {
	smallestFirst := make([]int, len(o.Layers))
	for i := range smallestFirst {
		smallestFirst[i] = i + 1
	}
	slices.SortStableFunc(smallestFirst, func(a, b int) int { return cmp.Compare(live[a], live[b]) })
	dropped, kept := make([]bool, len(live)), len(o.Layers)
	for _, n := range smallestFirst {
		if kept >= MaxLayers || live[n] <= budget && 2*live[n] < o.Layers[n-1].Entries {
			dropped[n], kept, budget = true, kept-1, max(budget-live[n], 0)
		}
	}
	return dropped
}
