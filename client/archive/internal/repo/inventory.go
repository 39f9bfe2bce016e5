package repo

import (
	"context"
	"errors"
	"path"
	"slices"

	"strake/client/archive/internal/format"
	"strake/internal/errs"
)

// Inventory has the sizes of a volume's pages and layers, by fingerprint.
type Inventory map[uint64]int64

// Inventory lists the objects that exist now.
func (r Repo) Inventory(ctx context.Context) (Inventory, error) {
	inventory := Inventory{}
	for o, err := range r.Objects.List(ctx, r.Dir+"data/", true) {
		if err != nil {
			return nil, err
		}
		ref := format.Ref{Upload: path.Base(path.Dir(o.Key))}
		if ref.SHA256.UnmarshalText([]byte(path.Base(o.Key))) == nil && r.dataKey(ref) == o.Key {
			inventory[fingerprint(ref)] = o.Size
		}
	}
	return inventory, nil
}

// Lacks reports whether a layer of a chunk is missing, or has the wrong size.
func (v Inventory) Lacks(chunk format.Chunk) bool {
	return slices.ContainsFunc(chunk.Layers, func(l format.Layer) bool { return !l.HasSize(v[fingerprint(l.Ref)]) })
}

// IsWhole reports whether every object of an archive exists with the right size. It reads no layer.
func (r Repo) IsWhole(ctx context.Context, m *format.Manifest) (bool, error) {
	inventory, err := r.Inventory(ctx)
	if err != nil {
		return false, err
	}
	for _, image := range m.Images {
		for _, ref := range image.Pages {
			page, err := r.Page(ctx, image, ref.Offset)
			if errors.Is(err, errs.Corrupt) {
				return false, nil
			} else if err != nil {
				return false, err
			}
			if slices.ContainsFunc(slices.Collect(page.Chunks()), inventory.Lacks) {
				return false, nil
			}
		}
	}
	return true, nil
}
