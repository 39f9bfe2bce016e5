package prefix

import (
	"cmp"
	"context"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
)

// CheckOwner refuses a cell that has no archive in the store if another cell has one. Otherwise
// a recovery could mistake one cell's volume for the other's. If n is set, it checks that volume first,
// because its newest manifest usually decides. It skips the objects that the S3 credentials may not read.
func (p Prefix) CheckOwner(ctx context.Context, cell string, n layout.VolumeName) error {
	var other string
	own, err := p.searchVolumes(ctx, n, func(volumes []layout.VolumeName) (bool, error) {
		for _, n := range volumes {
			writer, err := p.writerOf(ctx, n, cell)
			if writer == cell || err != nil {
				return err == nil, err
			}
			other = cmp.Or(other, writer)
		}
		return false, nil
	})
	if own || err != nil || other == "" {
		return err
	}
	return errs.New(errs.Conflict, "", "%s has the archives of another cell, %s; this is cell %s", p.Objects.URL(p.Dir), other, cell).
		WithHint("give each cell a prefix of its own; if the other cell is gone, create one archive here with `strake archive create --shared-prefix`")
}

// writerOf returns cell if it wrote one of a volume's newest archives. Otherwise it returns another cell that did, or "".
func (p Prefix) writerOf(ctx context.Context, n layout.VolumeName, cell string) (writer string, _ error) {
	const newestArchives = 32
	roots, err := p.Repo(n).Roots(ctx)
	if err != nil {
		return "", err
	}
	slices.Reverse(roots)
	for _, count := range []int{1, newestArchives} {
		records, err := p.Repo(n).Load(ctx, roots[:min(count, len(roots))])
		if err != nil {
			return "", err
		}
		for _, r := range records {
			if r.Manifest != nil {
				writer = cmp.Or(r.Manifest.Origin.Cell, writer)
			}
			if writer == cell {
				return cell, nil
			}
		}
	}
	return writer, nil
}
