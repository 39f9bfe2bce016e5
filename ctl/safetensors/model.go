package safetensors

import (
	"cmp"
	"context"
	"maps"
	"slices"
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/dcp"
	"strake/internal/errs"
)

// DefaultShardBytes is the default of Options.ShardBytes.
const DefaultShardBytes = 4 << 30

// Options say which tensors a model has, and how it stores them. The zero value keeps all as they are.
type Options struct {
	// Prefix selects the tensors whose names begin with it, and is stripped from them. If it ends in a letter or
	// a digit, a dot is added.
	Prefix string
	// DType, unless it is empty, is the type of all floating-point tensors: bfloat16, float16 or float32.
	DType string
	// ShardBytes bounds the size of a file's tensors. A larger tensor gets a file of its own.
	ShardBytes int64
}

// Model is the plan of an export, and reads the checkpoint when it is written.
type Model struct {
	Files   []*File  // the index is the last
	Bytes   int64    // the size of all files
	Tensors int      // the number of tensors
	Skipped []string // the selected entries that are left out, because they are not tensors
	Notes   []string // what the user should know about the selection

	joiner  joiner
	ranks   *rankVolumes
	savedAt time.Time
}

// Open plans the export of a checkpoint, which must stay open until the model is closed. Errors: NotFound if
// no tensor is selected, InvalidArgument, TooLarge, Version, Corrupt, and those of the cell.
func Open(ctx context.Context, cell *client.Cell, c *checkpoint.Checkpoint, o Options) (*Model, error) {
	metadata := make([]byte, c.MetadataBytes)
	if err := c.ReadMetadata(ctx, metadata); err != nil {
		return nil, err
	}
	m, err := plan(metadata, c.Ranks, o)
	if err != nil {
		return nil, err
	}
	m.ranks, m.savedAt = newRankVolumes(cell, c.Ranks), c.CreatedAt
	m.joiner.read = m.ranks.read
	return m, nil
}

func plan(metadata []byte, ranks []checkpoint.Rank, o Options) (*Model, error) {
	target := dtypes[o.DType]
	if o.DType != "" && (target == nil || target.narrow == nil) {
		return nil, errs.New(errs.InvalidArgument, "", "tensors cannot be converted to %q", o.DType)
	}
	contents, err := dcp.DecodeContents(metadata, ranks)
	if err != nil {
		return nil, err
	}
	selected, err := selectTensors(contents, o.Prefix)
	if err != nil {
		return nil, err
	}
	var tensors []*tensor
	for _, name := range slices.Sorted(maps.Keys(selected.saved)) {
		stored, err := contents.Tensor(selected.saved[name])
		if err != nil {
			return nil, err
		}
		t, err := newTensor(name, stored, target)
		if err != nil {
			return nil, err
		}
		tensors = append(tensors, t)
	}
	files, err := layOut(tensors, cmp.Or(o.ShardBytes, DefaultShardBytes))
	if err != nil {
		return nil, err
	}
	m := &Model{Files: files, Tensors: len(tensors), Skipped: selected.skipped, Notes: selected.notes}
	for _, f := range files {
		m.Bytes += f.Bytes
	}
	return m, nil
}

// Close closes what the model has opened of the checkpoint.
func (m *Model) Close() { m.ranks.close() }
