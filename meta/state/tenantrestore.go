package state

import (
	"strake/meta/state/internal/catalog"
	"strake/meta/state/table"
)

// TenantRestores lists the scratch volumes that AdmitUsage does not count, by "tenant/name". Each is about
// to become a snapshot of an existing volume, and snapshots have no size.
const TenantRestores table.Table[TenantRestore] = "quota-restores"

// TenantRestore is the exemption of one scratch volume. The leader records it as pending, and clears the pending
// mark in the log entry that creates the volume.
type TenantRestore struct {
	Name    string `cbor:"1,keyasint,omitempty" since:"10"`
	Bytes   uint64 `cbor:"2,keyasint,omitempty" since:"10"`
	Pending bool   `cbor:"3,keyasint,omitempty" since:"10"`
	AtUnix  int64  `cbor:"4,keyasint,omitempty" since:"10"`
}

// volumeReader is a view of the state.
type volumeReader interface {
	table.Reader
	Usage(tenant string) catalog.Usage
	VolumeByName(tenant, name string) (catalog.Volume, bool)
}

// Admit checks the quotas for an exempt scratch volume that becomes a volume of its own instead of a snapshot.
func (r TenantRestore) Admit(view volumeReader, op, name string) error {
	return admitUsage(view, op, name, 1, r.Bytes)
}

// counted returns a tenant's usage without its exempt scratch volumes, and whether a new volume of the given
// size is exempt.
func counted(view volumeReader, name string, bytes uint64) (u catalog.Usage, exempt bool) {
	u = view.Usage(name)
	for _, r := range TenantRestores.All(view, name+"/") {
		if v, ok := view.VolumeByName(name, r.Name); ok {
			u.Volumes, u.Bytes = u.Volumes-1, u.Bytes-min(r.Bytes, v.SizeBytes)
		} else if r.Pending && r.Bytes == bytes {
			exempt = true
		}
	}
	return u, exempt
}
