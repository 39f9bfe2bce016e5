package prefix

import (
	"context"
	"errors"
	"slices"
	"time"

	"strake/client"
	"strake/client/archive/internal/lineage"
	"strake/client/archive/internal/repo"
	"strake/internal/errs"
	"strake/internal/layout"
)

// maxListWrites bounds how often one call rewrites a list when the cell's volumes keep changing.
const maxListWrites = 3

func (p Prefix) listDir(tenant string) string { return p.Dir + tenant + "/_volumes/" }

func (p Prefix) list(ctx context.Context, tenant, cell string) (l lineage.List, err error) {
	err = p.read(ctx, p.listDir(tenant)+cell, func(data []byte) (err error) {
		l, err = lineage.DecodeList(data)
		return err
	})
	return l, err
}

// Lists returns each cell's list of a tenant's volumes, as far as the S3 credentials may read them. If one
// list is unreadable, it returns the others along with the error.
func (p Prefix) Lists(ctx context.Context, tenant string) (map[string]lineage.List, error) {
	lists := map[string]lineage.List{}
	var damage error
	err := p.each(ctx, p.listDir(tenant), func(cell string) error {
		l, err := p.list(ctx, tenant, cell)
		if repo.IsUnreadable(err) {
			damage = err
			return nil
		}
		lists[cell] = l
		return err
	})
	if err == nil || errors.Is(err, errs.PermissionDenied) {
		return lists, damage
	}
	return nil, err
}

// IsListed reports whether a cell's list has a volume under a name.
func (p Prefix) IsListed(ctx context.Context, cell string, n layout.VolumeName, id uint64) bool {
	l, _ := p.list(ctx, n.Tenant, cell) // the caller then updates it, and hits the same error
	return l.Has(id, n.Volume)
}

// UpdateList records the current volumes of a tenant that has archives. It checks again after writing,
// because it may have overwritten the newer list of another process.
func (p Prefix) UpdateList(ctx context.Context, cell *client.Cell, tenant string) error {
	if cell.Tenant() != "" && cell.Tenant() != tenant { // another tenant's client would see no volumes, and treat all as removed
		return nil
	}
	for range maxListWrites {
		stored, err := p.list(ctx, tenant, cell.ID())
		if err != nil && !repo.IsUnreadable(err) {
			return err
		}
		directories, err := p.Volumes(ctx, tenant+"/")
		if err != nil || len(directories) == 0 {
			return err
		}
		archived := map[string]bool{}
		for _, n := range directories {
			archived[n.Volume] = true
		}
		at := time.Now().UTC()
		live, err := liveVolumes(ctx, cell, tenant, archived)
		if err != nil {
			return err
		}
		trace, err := p.trace(ctx, cell.ID(), stored, directories, live)
		if err != nil {
			return err
		}
		next, changed := stored.Next(live, archived)
		if !changed && slices.Equal(trace.Traced, stored.Traced) {
			return nil
		}
		if err := p.Objects.Put(ctx, p.listDir(tenant)+cell.ID(), lineage.List{At: at, Volumes: next, Trace: trace}.Encode()); err != nil {
			return err
		}
	}
	return nil
}

// liveVolumes lists a tenant's volumes. It leaves out the volumes that strake creates for itself, unless
// they have archives.
func liveVolumes(ctx context.Context, cell *client.Cell, tenant string, archived map[string]bool) (live []lineage.Entry, _ error) {
	volumes, err := cell.Volumes(ctx, tenant, false)
	for _, v := range volumes {
		if n, _ := layout.ParseVolumeName(v.Name); layout.ReservedFor(n.Volume) == "" || archived[n.Volume] {
			live = append(live, lineage.Entry{IDs: IDsOf(v), Name: n.Volume})
		}
	}
	return live, err
}

// IDsOf returns the IDs by which archives may refer to a volume, in order.
func IDsOf(v client.VolumeInfo) []uint64 {
	ids := append([]uint64{v.ID}, v.FormerIDs...)
	if v.FamilyID != 0 {
		ids = append(ids, v.FamilyID)
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}
