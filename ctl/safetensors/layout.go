package safetensors

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"encoding/json"
	"fmt"
	"slices"

	"strake/ctl/dcp"
	"strake/internal/errs"
)

const (
	indexName   = "model.safetensors.index.json"
	metadataKey = "__metadata__"
	// maxHeaderBytes is the limit of the safetensors library.
	maxHeaderBytes = 100_000_000
	// maxModelBytes keeps offsets far from overflow.
	maxModelBytes = 1 << 56
)

// File is a file of a model.
type File struct {
	Name  string `json:"name"`
	Bytes int64  `json:"bytes"`

	head    []byte    // all that precedes the tensors
	tensors []*tensor // in the order of their offsets
}

// tensor is a tensor of the model.
type tensor struct {
	dcp.Tensor
	name     string
	from, to *dtype // its types in the checkpoint and in the model
	offset   int64  // in its file
	bytes    int64  // in its file
}

// newTensor converts to target, unless that is nil or the tensor has no floating-point type.
func newTensor(name string, stored dcp.Tensor, target *dtype) (*tensor, error) {
	from := dtypes[stored.DType]
	if from == nil || from.code == packedFloat4 && len(stored.Shape) == 0 {
		return nil, errs.New(errs.InvalidArgument, "", "safetensors cannot hold %q, a tensor of %s with shape %v", name, stored.DType, stored.Shape).
			WithHint("leave it out with --prefix, or export in PyTorch's format")
	}
	t := &tensor{Tensor: stored, name: name, from: from, to: from}
	if target != nil && from.widen != nil {
		t.to = target
	}
	t.bytes = stored.Elements() * t.to.bytes
	return t, nil
}

// layOut divides tensors among files, in their order, and appends the index. A file has more than shardBytes
// of data only if one tensor does.
func layOut(tensors []*tensor, shardBytes int64) ([]*File, error) {
	files := []*File{{}}
	var used, total int64
	for _, t := range tensors {
		if used > 0 && t.bytes > 0 && used+t.bytes > shardBytes {
			files, used = append(files, &File{}), 0
		}
		last := files[len(files)-1]
		last.tensors = append(last.tensors, t)
		used, total = used+t.bytes, total+t.bytes
		if total > maxModelBytes {
			return nil, errs.New(errs.TooLarge, "", "its tensors claim to have more than 64 PiB")
		}
	}
	weightMap := map[string]string{}
	for i, f := range files {
		f.Name = fmt.Sprintf("model-%05d-of-%05d.safetensors", i+1, len(files))
		if len(files) == 1 {
			f.Name = "model.safetensors"
		}
		if err := f.placeTensors(); err != nil {
			return nil, err
		}
		for _, t := range f.tensors {
			weightMap[t.name] = f.Name
		}
	}
	index, err := json.MarshalIndent(map[string]any{"metadata": map[string]int64{"total_size": total}, "weight_map": weightMap}, "", "  ")
	index = append(index, '\n')
	return append(files, &File{Name: indexName, Bytes: int64(len(index)), head: index}), err
}

// placeTensors encodes the header, and sets the offsets and the file's size.
func (f *File) placeTensors() error {
	// With the widest elements first, all are aligned, although the format allows no gaps.
	slices.SortStableFunc(f.tensors, func(a, b *tensor) int { return cmp.Compare(b.to.bytes, a.to.bytes) })
	entries := map[string]any{metadataKey: map[string]string{"format": "pt"}} // Transformers checks the format.
	for _, t := range f.tensors {
		shape := append([]int64{}, t.Shape...) // a scalar has [], and not null
		if t.to.code == packedFloat4 {
			shape[len(shape)-1] *= 2
		}
		entries[t.name] = map[string]any{"dtype": t.to.code, "shape": shape, "data_offsets": []int64{f.Bytes, f.Bytes + t.bytes}}
		t.offset = f.Bytes
		f.Bytes += t.bytes
	}
	header, err := json.Marshal(entries)
	if err != nil {
		return err
	}
	header = append(header, bytes.Repeat([]byte{' '}, -len(header)&7)...)
	if len(header) > maxHeaderBytes {
		return errs.New(errs.TooLarge, "", "the header of %s would have %d bytes, and safetensors allows %d", f.Name, len(header), maxHeaderBytes).
			WithHint("choose a smaller --shard-size")
	}
	f.head = append(binary.LittleEndian.AppendUint64(nil, uint64(len(header))), header...)
	f.Bytes += int64(len(f.head))
	for _, t := range f.tensors {
		t.offset += int64(len(f.head))
	}
	return nil
}
