package checkpoint

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"

	"strake/client"
)

// storedSave is a save as the cell's list of volumes shows it.
type storedSave struct {
	volumeName
	order     uint64   // the manifest volume's ID, which grows with time; 0 if it is gone
	ranks     []string // the names of the rank volumes
	published bool
	listed    bool // published, and not replaced by a later save of the same step
}

// scan finds the saves whose volumes have the prefix, newest first. An empty tenant or
// prefix matches all.
func scan(ctx context.Context, cell *client.Cell, tenant, prefix string) ([]*storedSave, error) {
	volumes, err := cell.Volumes(ctx, tenant, false)
	if err != nil {
		return nil, err
	}
	byID := map[string]*storedSave{}
	for _, v := range volumes {
		n, ok := parseVolume(v.Name)
		if !ok || prefix != "" && n.prefix != prefix {
			continue
		}
		s := cmp.Or(byID[n.id], &storedSave{volumeName: n})
		byID[n.id] = s
		if n.isRank {
			s.ranks = append(s.ranks, v.Name)
			continue
		}
		s.order = v.ID
		if v.Snapshots > 0 {
			if s.published, err = isPublished(ctx, cell, s.id); err != nil {
				return nil, err
			}
		}
	}
	saves := slices.SortedFunc(maps.Values(byID), func(a, b *storedSave) int { return cmp.Compare(b.order, a.order) })
	seen := map[volumeName]bool{}
	for _, s := range saves {
		if key := (volumeName{prefix: s.prefix, step: s.step}); s.published && !seen[key] {
			s.listed, seen[key] = true, true
		}
	}
	return saves, nil
}

func isPublished(ctx context.Context, cell *client.Cell, id string) (bool, error) {
	return exists(ctx, cell, id+publishedSuffix)
}

func exists(ctx context.Context, cell *client.Cell, snapshot string) (bool, error) {
	_, err := cell.Snapshot(ctx, snapshot)
	return err == nil, ignoreNotFound(err)
}

func ignoreNotFound(err error) error {
	if errors.Is(err, client.ErrNotFound) {
		return nil
	}
	return err
}
