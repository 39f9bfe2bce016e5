package space

import (
	"fmt"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
)

const (
	// A tenant that has a size quota and no stored quota may store sizeMultiple times its size quota.
	sizeMultiple = 4
	// finishingSnapshots is how many snapshots a restore or a checkpoint takes of one volume.
	finishingSnapshots = 6
)

// StoredLimit returns the stored bytes at which a tenant gets no new volumes and snapshots, or 0.
func StoredLimit(r state.Tenant) uint64 {
	if r.QuotaStored > 0 {
		return r.QuotaStored
	}
	return min(r.QuotaBytes, layout.MaxVolumeBytes) * sizeMultiple
}

// Admit refuses a new volume, clone, snapshot or import of a tenant that has reached its
// StoredLimit. Error: NoSpace.
func (g *Governor) Admit(view *state.View, name string) error {
	record, _ := state.Tenants.Get(view, name)
	return g.admit(view, name, record, StoredLimit(record))
}

// AdmitRestore is Admit for a restore into an existing volume, which may add nothing to the
// charge. It is refused only above the limit plus its slack, which is as much as the tenant could have written.
func (g *Governor) AdmitRestore(view *state.View, name string) error {
	record, _ := state.Tenants.Get(view, name)
	if most := min(StoredLimit(record), layout.MaxVolumeBytes); most > 0 {
		return g.admit(view, name, record, most+slack(most))
	}
	return nil
}

// UsedUp is Admit for a stored quota alone, which also limits writes.
func (g *Governor) UsedUp(view *state.View, name string) error {
	record, _ := state.Tenants.Get(view, name)
	return g.admit(view, name, record, record.QuotaStored)
}

func (g *Governor) admit(view *state.View, name string, record state.Tenant, most uint64) error {
	if most == 0 || view.Usage(name).StoredBytes < most {
		return nil
	}
	if a := AccountOf(view, name, g.Garbage); a.Total() >= most {
		return errStored("", name, record, a)
	}
	return nil
}

// Finishing reports whether a snapshot of a volume completes a restore or a checkpoint. It needs
// no admission: the data is stored already, and a refusal would lose the work.
func Finishing(view *state.View, v *state.Volume) bool {
	special := layout.IsScratchVolume(v.Name) || strings.HasPrefix(v.Name, layout.CheckpointPrefix)
	return special && view.CountSnapshots(v.FamilyID()) < finishingSnapshots
}

// errStored says what holds a tenant's space, and how to free it.
func errStored(op, name string, record state.Tenant, a Account) *errs.Error {
	var ways []string
	for _, way := range []struct {
		bytes uint64
		text  string
	}{
		{a.Removed, "purge removed volumes (strake volume ls --removed; strake volume rm NAME --id ID --now --yes)"},
		{a.Snapshots, "remove snapshots (strake snapshot ls VOLUME shows what each frees)"},
		{a.Checkpoints, "remove checkpoints (strake checkpoint rm)"},
		{a.Live, "delete files (on a disk, then run fstrim), remove volumes with --now"},
	} {
		if way.bytes > 0 {
			ways = append(ways, way.text)
		}
	}
	raise := fmt.Sprintf("have the quota raised: strake tenant set %s --quota-stored SIZE", name)
	if len(ways) > 0 {
		raise = "or " + raise
	}
	ways = append(ways, raise)
	return errs.OverQuota.Mark(errs.New(errs.NoSpace, op, "tenant %s stores %s with parity (%v), and %s", name, layout.SizeText(a.Total()), a, limitText(record)).
		WithHint("%s", strings.Join(ways, ", ")))
}

func limitText(r state.Tenant) string {
	if r.QuotaStored > 0 {
		return "its stored quota is " + layout.SizeText(r.QuotaStored)
	}
	return fmt.Sprintf("its limit is %s, %d times its size quota", layout.SizeText(StoredLimit(r)), sizeMultiple)
}
