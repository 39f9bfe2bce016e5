package prefix

import (
	"context"
	"errors"
	"slices"

	"strake/client/archive/internal/format"
	"strake/client/archive/internal/lineage"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
	"strake/internal/layout"
)

// trace finds former names that the stored list of volumes may lack. It reads the manifests in each
// directory. If they refer to a volume in live, it adds the directory's name to that volume's former names.
// The result records which directories were read, so that later calls skip them, unless a volume has been
// undeleted.
func (p Prefix) trace(ctx context.Context, cell string, stored lineage.List, directories []layout.VolumeName, live []lineage.Entry) (lineage.Trace, error) {
	t, again := lineage.Trace{HighestID: stored.HighestID}, stored.HasLeftOut(live)
	position := map[uint64]int{}
	for i, e := range live {
		for _, id := range e.IDs {
			position[id], t.HighestID = i, max(t.HighestID, id)
		}
	}
	for _, n := range directories {
		if _, done := slices.BinarySearch(stored.Traced, n.Volume); done && !again {
			t.Traced = append(t.Traced, n.Volume)
			continue
		}
		ids, done, err := volumesIn(ctx, p.Repo(n), cell)
		if err != nil && !errors.Is(err, errs.PermissionDenied) {
			return t, err
		} else if done {
			t.Traced = append(t.Traced, n.Volume)
		}
		for _, id := range ids {
			t.HighestID = max(t.HighestID, id)
			if i, exists := position[id]; exists && !slices.Contains(live[i].Former, n.Volume) {
				live[i].Former = append(live[i].Former, n.Volume)
			}
		}
	}
	return t, nil
}

// volumesIn returns the IDs of a cell's volumes that have archives in a directory. done says that the
// directory has complete archives, and that all its manifests were readable.
func volumesIn(ctx context.Context, r repo.Repo, cell string) (ids []uint64, done bool, _ error) {
	roots, err := r.Roots(ctx)
	if err != nil {
		return nil, false, err
	}
	records, err := r.Load(ctx, slices.DeleteFunc(roots, func(root repo.Root) bool { return root.Draft }))
	if err != nil {
		return nil, false, err
	}
	done = len(records) > 0
	for _, record := range records {
		if m := record.Manifest; m == nil {
			done = false
		} else if m.Origin.Cell == cell && m.Kind != format.KindCheckpoint {
			ids = append(ids, m.Origin.Volume, m.Origin.Oldest, m.Origin.Family)
		}
	}
	return slices.DeleteFunc(ids, func(id uint64) bool { return id == 0 }), done, nil
}
