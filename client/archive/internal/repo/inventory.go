package repo

import (
	"context"
	"slices"

	"strake/client/archive/internal/format"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Inventory has the sizes of a volume's pages and layers, by fingerprint.
type Inventory map[uint64]int64

// Inventory lists the objects that exist now, except for those that are cold or known to be damaged.
func (r Repo) Inventory(ctx context.Context) (Inventory, error) {
	damaged, err := r.Damage(ctx)
	if err != nil {
		return nil, err
	}
	inventory := Inventory{}
	return inventory, r.eachObject(ctx, dataDir, "", func(ref format.Ref, o s3.Object) {
		if !o.Cold && !damaged[ref] {
			inventory[fingerprint(ref)] = o.Size
		}
	})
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
			if IsUnreadable(err) {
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

// HasUpload reports whether the store has objects that were uploaded by the draft with the given ID.
func (r Repo) HasUpload(ctx context.Context, id string) (bool, error) {
	for _, err := range r.Objects.List(ctx, r.Dir+dataDir+id+"/", true) {
		return err == nil, err
	}
	return false, nil
}

// CheckNoData fails if the store has data of a volume that has no archives.
func (r Repo) CheckNoData(ctx context.Context) error {
	objects, err := r.Inventory(ctx)
	if err != nil || len(objects) == 0 {
		return err
	}
	if roots, err := r.Roots(ctx); err != nil || slices.ContainsFunc(roots, func(root Root) bool { return root.Draft }) {
		return err // its first archive has just been begun
	}
	return errs.New(errs.Corrupt, "", "the store has %s of its data, but no manifest", layout.CountText(len(objects), "object", "objects")).
		WithHint("recover the manifests from the bucket's versions or a replica; if its archives were removed on purpose, run that `strake archive rm` again")
}
