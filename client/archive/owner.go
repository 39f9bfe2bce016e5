package archive

import (
	"cmp"
	"context"
	"errors"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
)

// checkOwner refuses a cell that has no archive in the store if another cell has one. Otherwise
// a recovery could take one cell's volume for the other's. It looks at the volume n first, if there is one, where
// one manifest usually decides, and ignores what the keys may not read.
func (s *Store) checkOwner(ctx context.Context, cell string, n layout.VolumeName) error {
	var other string
	seen := map[layout.VolumeName]bool{}
	scopes := []string{""}
	if n.Volume != "" {
		scopes = []string{headOf(n), n.Tenant + "/", ""}
	}
	for _, scope := range scopes {
		volumes, err := s.volumes(ctx, scope)
		for i := 0; err == nil && i < len(volumes); i++ {
			if seen[volumes[i]] {
				continue
			}
			var writer string
			writer, err = s.writerOf(ctx, volumes[i], cell)
			if writer == cell {
				return nil
			}
			seen[volumes[i]], other = true, cmp.Or(other, writer)
		}
		if err != nil && !errors.Is(err, errs.PermissionDenied) {
			return err
		}
	}
	if other == "" {
		return nil
	}
	return errs.New(errs.Conflict, "", "%s has the archives of another cell, %s; this is cell %s", s.URL(), other, cell).
		WithHint("give each cell a prefix of its own; if the other cell is gone, create one archive here with `strake archive create --shared-prefix`")
}

// writerOf returns cell if that has one of a volume's newest archives, else any cell that has, or "".
func (s *Store) writerOf(ctx context.Context, n layout.VolumeName, cell string) (writer string, _ error) {
	const newestArchives = 32
	roots, err := s.repo(n).Roots(ctx)
	if err != nil {
		return "", err
	}
	slices.Reverse(roots)
	for _, count := range []int{1, newestArchives} {
		records, err := s.repo(n).Load(ctx, roots[:min(count, len(roots))])
		if err != nil {
			return "", err
		}
		for _, r := range records {
			writer = cmp.Or(infoOf(n, r).Cell, writer)
			if writer == cell {
				return cell, nil
			}
		}
	}
	return writer, nil
}
