package state

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state/internal/catalog"
	"strake/meta/state/table"
)

// This file defines the replicated record of a tenant, and the quota rule.
//
// The state machine calls [AdmitUsage] in the command that would use more, and usage is derived from
// the volume records. Quotas are therefore exact under retries, races and leader changes.
// A tenant without a record has no limits.

const (
	// MaxTenants bounds the records of tenants, including removed ones.
	MaxTenants = 1 << 14
	// MaxLimitedTenants bounds the tenants with a rate limit. Each takes a flow per class in every
	// device's scheduler.
	MaxLimitedTenants = 256
)

// Tenants holds the tenants by name.
const Tenants table.Table[Tenant] = "tenants"

// Tenant is what an administrator has set for a tenant. Zero means no limit.
type Tenant struct {
	QuotaBytes   uint64   `cbor:"1,keyasint,omitempty"` // limit on the sum of the sizes of its volumes
	QuotaVolumes uint64   `cbor:"2,keyasint,omitempty"`
	LimitBytes   int64    `cbor:"3,keyasint,omitempty"` // per second, over all devices and classes
	LimitOps     int64    `cbor:"4,keyasint,omitempty"`
	Classes      []string `cbor:"5,keyasint,omitempty"` // the classes that it may use; the first is its default
	// Removed keeps the certificates of a removed tenant from working as those of a tenant without limits.
	Removed bool `cbor:"6,keyasint,omitempty"`
	// QuotaStored limits what its volumes store, with parity, snapshots and removed volumes.
	QuotaStored uint64 `cbor:"7,keyasint,omitempty" since:"10"`
	// QuotaBandwidth is the percentage of a tier's capacity that its jobs may reserve.
	QuotaBandwidth uint32 `cbor:"8,keyasint,omitempty" since:"10"`
	// Geometries lists the geometries that the tenant may give its volumes, the default first. Empty allows
	// all.
	Geometries []layout.Geometry `cbor:"9,keyasint,omitempty" since:"10"`
}

// Limit returns the tenant's rate limit.
func (r Tenant) Limit() qos.Rate { return qos.Rate{Bytes: r.LimitBytes, Ops: r.LimitOps} }

// ErrTenantRemoved is the error for any use of a removed tenant.
func ErrTenantRemoved(op, name string) error {
	return errs.New(errs.PermissionDenied, op, "tenant %s was removed", name).
		WithHint("an administrator can create it again: strake tenant create %s", name)
}

// AdmitUsage checks that additional volumes and bytes fit a tenant's quotas. Errors: NoSpace, or PermissionDenied
// if the tenant was removed.
func AdmitUsage(view catalog.View, op, name string, volumes, bytes uint64) error {
	return admitUsage(&view, op, name, volumes, bytes)
}

func admitUsage(view volumeReader, op, name string, volumes, bytes uint64) error {
	r, _ := Tenants.Get(view, name)
	u, exempt := counted(view, name, bytes)
	exceeds := func(quota, used, more uint64) bool { return quota > 0 && more > quota-min(quota, used) }
	switch {
	case r.Removed:
		return ErrTenantRemoved(op, name)
	case exempt && volumes == 1:
	case exceeds(r.QuotaVolumes, u.Volumes, volumes):
		return errs.OverQuota.Mark(errs.New(errs.NoSpace, op, "tenant %s has %s, and its quota is %d", name, layout.CountText(u.Volumes, "volume", "volumes"), r.QuotaVolumes).
			WithHint("remove a volume, or have the quota raised: strake tenant set %s --quota-volumes N", name))
	case exceeds(r.QuotaBytes, u.Bytes, bytes):
		return errs.OverQuota.Mark(errs.New(errs.NoSpace, op, "it needs %s more, and tenant %s has used %s of its quota of %s",
			layout.SizeText(bytes), name, layout.SizeText(u.Bytes), layout.SizeText(r.QuotaBytes)).
			WithHint("remove or shrink volumes, or have the quota raised: strake tenant set %s --quota-bytes SIZE", name))
	}
	return nil
}

// AdmitResize is AdmitUsage for a volume that gets another size. Shrinking is always admitted.
func AdmitResize(view catalog.View, op string, v *catalog.Volume, size uint64) error {
	return AdmitUsage(view, op, v.Tenant, 0, size-min(size, v.QuotaBytes()))
}
