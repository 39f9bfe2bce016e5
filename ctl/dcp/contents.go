package dcp

import (
	"cmp"
	"errors"
	"fmt"
	"slices"

	"strake/client/checkpoint"
	"strake/internal/errs"
)

const (
	// maxDimensions keeps the memory proportional to the metadata, in which many pieces can share one shape.
	maxDimensions = 64
	// maxElements keeps the size of a tensor far from overflow.
	maxElements = 1 << 50
)

// Contents lists what a checkpoint holds, for a program that reads some of its tensors.
type Contents struct {
	Tensors []string // the names of the tensors, sorted
	Objects []string // the names of the other entries, sorted
	Nested  bool     // the saved state had dicts or lists, whose keys begin the names

	ranks     []checkpoint.Rank
	described map[string]*object  // the TensorStorageMetadata of each tensor
	stored    map[string][][2]any // the index and the location of each item, by name
}

// Tensor is a tensor whose pieces hold each of its elements exactly once.
type Tensor struct {
	DType  string // PyTorch's name, such as bfloat16
	Shape  []int64
	Pieces []Piece // none is empty
}

// Piece is a box of a tensor's elements, which one rank has stored in row-major order.
type Piece struct {
	Start, Shape []int64 // its place in the tensor
	Rank, Offset int64   // its place in the checkpoint
}

// DecodeContents decodes the metadata of a checkpoint. Errors: Version.
func DecodeContents(p []byte, ranks []checkpoint.Rank) (*Contents, error) {
	root, _, err := decodeRoot(p)
	if err != nil {
		return nil, err
	}
	entries := func(dict string) []any { return asObject(root.attribute(dict)).items }
	c := &Contents{ranks: ranks, described: map[string]*object{}, stored: map[string][][2]any{}}
	for entry := range slices.Chunk(entries("state_dict_metadata"), 2) {
		name, _ := entry[0].(string)
		if described := asObject(entry[len(entry)-1]); described.attribute("size") != nil {
			c.Tensors, c.described[name] = append(c.Tensors, name), described
		} else {
			c.Objects = append(c.Objects, name)
		}
	}
	slices.Sort(c.Tensors)
	slices.Sort(c.Objects)
	for entry := range slices.Chunk(entries("storage_data"), 2) {
		name, _ := asObject(entry[0]).attribute("fqn").(string)
		c.stored[name] = append(c.stored[name], [2]any{entry[0], entry[len(entry)-1]})
	}
	// The default planner records the path of keys that led to each entry.
	c.Nested = slices.ContainsFunc(entries("planner_data"), func(path any) bool { return len(asObject(path).items) > 1 })
	return c, nil
}

// Elements returns the number of the tensor's elements.
func (t Tensor) Elements() int64 { return product(t.Shape) }

// Tensor returns one of the tensors. Damage to the others does not affect it. Errors: Corrupt.
func (c *Contents) Tensor(name string) (Tensor, error) {
	t, err := c.readTensor(name)
	if err == nil {
		err = t.checkPieces()
	}
	if err != nil {
		return Tensor{}, errs.New(errs.Corrupt, "", "the tensor %q is not whole: %v", name, err).WithHint("export another step")
	}
	return t, nil
}

func (c *Contents) readTensor(name string) (t Tensor, _ error) {
	described := asObject(c.described[name])
	shape, ok := torchSize(described.attribute("size"))
	if elements := product(shape); !ok || elements < 0 || elements > maxElements {
		return t, errors.New("its shape is invalid")
	}
	t.Shape = shape
	// A planner may store another type than it planned, so this one stays only if nothing is stored.
	if properties := asObject(asObject(described.attribute("properties")).state).items; len(properties) > 0 {
		t.DType = asObject(properties[0]).class
	}
	for _, stored := range c.stored[name] {
		var it item
		start, ok := torchSize(asObject(stored[0]).attribute("offset"))
		location := asObject(stored[1]).items
		if !ok || len(location) != 4 || len(asObject(location[3]).items) > maxDimensions || !it.locate(location) {
			return t, errors.New("a piece has an invalid location or an unknown data type")
		}
		switch {
		case it.bytes == 0:
			continue
		case it.rank >= int64(len(c.ranks)) || it.offset > c.ranks[it.rank].Bytes-it.bytes:
			return t, fmt.Errorf("the piece at %v lies past the data of rank %d", start, it.rank)
		case len(t.Pieces) > 0 && it.dtype != t.DType:
			return t, fmt.Errorf("it has pieces of both %s and %s", t.DType, it.dtype)
		}
		t.DType = it.dtype
		t.Pieces = append(t.Pieces, Piece{Start: start, Shape: it.shape, Rank: it.rank, Offset: it.offset})
	}
	return t, nil
}

// torchSize reads a torch.Size, and reports whether it is valid.
func torchSize(v any) ([]int64, bool) {
	arguments := asObject(v).items
	if len(arguments) != 1 || len(asObject(arguments[0]).items) > maxDimensions {
		return nil, false
	}
	return integers(asObject(arguments[0]).items)
}

// checkPieces checks that the pieces lie within the tensor and do not overlap. Their sizes then show
// whether they leave a gap.
func (t Tensor) checkPieces() error {
	for _, p := range t.Pieces {
		if !p.within(t.Shape) {
			return fmt.Errorf("the piece of shape %v at %v lies outside its shape %v", p.Shape, p.Start, t.Shape)
		}
	}
	if a, b, found := t.findOverlap(); found {
		return fmt.Errorf("the pieces of shape %v at %v and of shape %v at %v overlap", a.Shape, a.Start, b.Shape, b.Start)
	}
	var stored int64
	for _, p := range t.Pieces {
		stored += product(p.Shape)
	}
	if stored < t.Elements() {
		return fmt.Errorf("its pieces leave a gap: they have %d of its %d elements", stored, t.Elements())
	}
	return nil
}

// findOverlap sweeps along the dimension that is divided most finely, so that it compares few pairs.
func (t Tensor) findOverlap() (a, b Piece, found bool) {
	if len(t.Pieces) < 2 {
		return a, b, false
	}
	if len(t.Shape) == 0 {
		return t.Pieces[0], t.Pieces[1], true
	}
	shares := make([]float64, len(t.Shape))
	for _, p := range t.Pieces {
		for d, n := range p.Shape {
			shares[d] += float64(n) / float64(t.Shape[d])
		}
	}
	d := slices.Index(shares, slices.Min(shares))
	sorted := slices.SortedFunc(slices.Values(t.Pieces), func(a, b Piece) int { return cmp.Compare(a.Start[d], b.Start[d]) })
	for i, a := range sorted {
		for _, b := range sorted[i+1:] {
			if b.Start[d] >= a.Start[d]+a.Shape[d] {
				break
			}
			if a.overlaps(b) {
				return a, b, true
			}
		}
	}
	return a, b, false
}

func (p Piece) within(shape []int64) bool {
	if len(p.Start) != len(shape) || len(p.Shape) != len(shape) {
		return false
	}
	for d, n := range shape {
		if p.Start[d] > n-p.Shape[d] {
			return false
		}
	}
	return true
}

func (p Piece) overlaps(q Piece) bool {
	for d := range p.Start {
		if p.Start[d] >= q.Start[d]+q.Shape[d] || q.Start[d] >= p.Start[d]+p.Shape[d] {
			return false
		}
	}
	return true
}
