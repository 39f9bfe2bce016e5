package prefix

import (
	"context"
	"slices"

	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/versions"
	"strake/internal/errs"
	"strake/internal/layout"
)

// LacksLast reports whether the manifest that the catalog records as written last is gone, and there is
// neither a later manifest nor a hold (the second manifest that an eviction writes) for the same archive.
// roots are the directory's manifests and drafts. They must have been listed after the catalog was read.
func LacksLast(c versions.Catalog, roots []repo.Root) bool {
	return c.Last.ID != "" && !slices.ContainsFunc(roots, func(r repo.Root) bool {
		return !r.Draft && repo.Generation(r.ID) >= repo.Generation(c.Last.ID) && (!r.IsHold() || versions.MayStore(c.Last.Name, r.Snapshot))
	})
}

// HasLost is like LacksLast, but returns false if the manifest was removed on purpose. There are two signs
// of that. Since release 0.5.0, a removal first changes the catalog. In every release, it deletes the
// objects that the archive uploaded.
func (p Prefix) HasLost(ctx context.Context, n layout.VolumeName, c versions.Catalog, roots []repo.Root) (bool, error) {
	if !LacksLast(c, roots) {
		return false, nil
	}
	if now, err := p.Catalog(ctx, n); err != nil || now.Last != c.Last {
		return false, err
	}
	return p.Repo(n).HasUpload(ctx, c.Last.ID)
}

// Lost returns the full name of the last archive in a directory if its manifest is lost, or else "". If
// strict is set, it relies on the catalog alone, which also detects the loss of an archive that uploaded no
// objects.
func (p Prefix) Lost(ctx context.Context, n layout.VolumeName, strict bool) (string, error) {
	c, err := p.Catalog(ctx, n)
	if err != nil || c.Last.ID == "" {
		return "", err
	}
	roots, err := p.Repo(n).Roots(ctx)
	if err != nil {
		return "", err
	}
	isLost := LacksLast(c, roots)
	if !strict {
		isLost, err = p.HasLost(ctx, n, c, roots)
	}
	if !isLost {
		return "", err
	}
	n.Snapshot = c.Last.Name
	return n.String(), nil
}

// LostError returns the error for an archive whose manifest is lost.
func LostError(name string) error {
	return errs.New(errs.Corrupt, "", "the store has lost the manifest of the newest archive, %s", name).
		WithHint("archive it again, or recover the manifest from the bucket's versions; to accept the loss, run `strake archive rm` for it with --yes")
}

// ExpectRemoval keeps the removal of the archive n from counting as a loss.
func (p Prefix) ExpectRemoval(ctx context.Context, n layout.VolumeName) error {
	c, err := p.Catalog(ctx, n)
	if err != nil || c.Last.Name != n.Snapshot {
		return err
	}
	c.Last = versions.Manifest{}
	return p.putCatalog(ctx, n, c)
}
