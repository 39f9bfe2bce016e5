package space

import (
	"context"
	"slices"
	"strings"
	"time"

	"strake/meta/consensus"
	"strake/meta/state"
	"strake/meta/state/table"
)

// pendingFor is how long a pending restore's quota exemption is kept while its scratch volume does not
// exist yet.
const pendingFor = time.Minute

// Sweep deletes the records of volumes that are permanently gone, and settings that have expired.
func (g *Governor) Sweep(ctx context.Context) error {
	if g.sweep(g.store.View(), new(table.Batch)) == 0 {
		return nil
	}
	return g.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		g.sweep(tx.View, tx)
		return nil
	})
}

func (g *Governor) sweep(view *state.View, to table.Writer) (deleted int) {
	now := g.store.Runtime.Now()
	for key, s := range VolumeSettings.All(view, "") {
		if deleted < state.MaxPage && (!s.Reserved && !s.Emergency(now) || !exists(view, key, s)) {
			VolumeSettings.Delete(to, key)
			deleted++
		}
	}
	for key, r := range state.TenantRestores.All(view, "") {
		name, _, _ := strings.Cut(key, "/")
		_, filling := view.VolumeByName(name, r.Name)
		if deleted < state.MaxPage && !filling && (!r.Pending || now.Sub(time.Unix(r.AtUnix, 0)) > pendingFor) {
			state.TenantRestores.Delete(to, key)
			deleted++
		}
	}
	return deleted
}

// exists reports whether the volume that s belongs to is in use, or can be undeleted.
func exists(view *state.View, key string, s Settings) bool {
	if v, ok := view.VolumeByName(s.Tenant, s.Name); ok && Key(&v) == key {
		return true
	}
	return slices.ContainsFunc(RemovedAs(view, s.Tenant, s.Name), func(v state.Volume) bool { return Key(&v) == key })
}

// RemovedAs returns the removed volumes that had the given name.
func RemovedAs(view *state.View, tenant, name string) (list []state.Volume) {
	for after, most := tenant+"/"+name+"/", 2; ; most = state.MaxPage {
		page, more := view.RemovedVolumes(tenant, after, most)
		for _, v := range page {
			if v.Name != name {
				return list
			}
			list, after = append(list, v), v.RemovedKey()
		}
		if !more {
			return list
		}
	}
}
