package format

import (
	"encoding/json"
	"iter"
)

// Page lists the leaves with data in PageBytes of an image.
type Page struct {
	Leaves []Leaf `json:"leaves"`
}

// Leaf lists the chunks with data in LeafBytes of an image.
type Leaf struct {
	Offset int64 `json:"offset"`
	Blocks int64 `json:"blocks"` // number of non-zero blocks
	Digest Hash  `json:"digest"` // the leaf's hash in the content digest
	// Location is a hash of where the source cell stored the blocks. Its only use is to let the next
	// archive skip reading them.
	Location Hash    `json:"location"`
	Chunks   []Chunk `json:"chunks"`
}

// Chunk is ChunkBytes of an image. The last layer that lists a block decides its content, and a
// block that none lists is zero.
type Chunk struct {
	Offset int64   `json:"offset"`
	Layers []Layer `json:"layers"`
}

// Layer names an object with some blocks of a chunk. Its hash is that of the object's header.
type Layer struct {
	Ref
	Entries int     `json:"entries"`
	Bytes   int64   `json:"bytes,omitempty"`  // the object's size; 0 means not recorded
	Frames  []int32 `json:"frames,omitempty"` // the stored length of each frame; nil means the layer is stored as it is
	Key     string  `json:"-"`                // the key ID of its image
}

// Encode returns the page's object.
func (p *Page) Encode() []byte {
	encoded, _ := json.Marshal(p) // all its types can be encoded
	return encoded
}

// DecodePage decodes a page of an image. Error: Corrupt.
func DecodePage(data []byte, ref PageRef, image Image, sum Hasher) (*Page, error) {
	if sum(data) != ref.SHA256 {
		return nil, Corrupt("the page is truncated, or does not match its SHA-256")
	}
	p := &Page{}
	if json.Unmarshal(data, p) != nil || !p.valid(ref.Offset, image.Size) {
		return nil, Corrupt("the page is malformed")
	}
	for chunk := range p.Chunks() {
		for i := range chunk.Layers {
			chunk.Layers[i].Key = image.Key
		}
	}
	return p, nil
}

func (p *Page) valid(offset, size int64) bool {
	leaves := ascending{offset, min(offset+PageBytes, size), LeafBytes}
	for _, leaf := range p.Leaves {
		if !leaves.next(leaf.Offset) {
			return false
		}
		chunks := ascending{leaf.Offset, min(leaf.Offset+LeafBytes, size), ChunkBytes}
		for _, c := range leaf.Chunks {
			if !chunks.next(c.Offset) || len(c.Layers) > MaxLayers {
				return false
			}
			for _, l := range c.Layers {
				if l.Entries < 1 || l.Entries > ChunkBlocks || !IsID(l.Upload) || !l.validFrames() {
					return false
				}
			}
		}
	}
	return true
}

// Leaf returns the leaf that holds an offset, or the zero Leaf.
func (p *Page) Leaf(offset int64) Leaf {
	for _, l := range p.Leaves {
		if l.Offset == offset-offset%LeafBytes {
			return l
		}
	}
	return Leaf{}
}

// Layers returns the layers of the chunk that holds an offset.
func (l Leaf) Layers(offset int64) []Layer {
	for _, c := range l.Chunks {
		if c.Offset == offset-offset%ChunkBytes {
			return c.Layers
		}
	}
	return nil
}

// Chunks returns the page's chunks in order.
func (p *Page) Chunks() iter.Seq[Chunk] {
	return func(yield func(Chunk) bool) {
		for _, leaf := range p.Leaves {
			for _, c := range leaf.Chunks {
				if !yield(c) {
					return
				}
			}
		}
	}
}
