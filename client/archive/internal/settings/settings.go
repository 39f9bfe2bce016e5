package settings

import (
	"cmp"
	"context"
	"encoding/json"
	"reflect"
	"slices"
	"time"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
)

// Settings are what a manifest records beside the data. Each part is missing if its writer could not read it.
type Settings struct {
	Volume   Volume          `json:"volume,omitzero"`
	Tenant   *Tenant         `json:"tenant,omitempty"`
	Classes  []client.Class  `json:"classes,omitempty"`  // the classes that Volume and Tenant use, except built-in ones
	Policies []client.Policy `json:"policies,omitempty"` // the policy that covers the volume
	// Quotas is empty but not nil for a file system that has none.
	Quotas []Quota `json:"quotas,omitzero"`
	// ByTenant says that a tenant wrote these settings. Tenants may not read policies.
	ByTenant bool `json:"by_tenant,omitempty"`
}

// Volume has the settings of a volume.
type Volume struct {
	K            int         `json:"k"`
	M            int         `json:"m"`
	Class        string      `json:"class"`
	Tier         string      `json:"tier"`
	Limit        client.Rate `json:"limit,omitzero"`
	ReserveSpace bool        `json:"reserve_space,omitempty"`
}

// Tenant has the settings of a tenant.
type Tenant struct {
	QuotaBytes     uint64      `json:"quota_bytes,omitempty"`
	QuotaVolumes   uint64      `json:"quota_volumes,omitempty"`
	QuotaStored    uint64      `json:"quota_stored_bytes,omitempty"`
	QuotaBandwidth uint32      `json:"quota_bandwidth_percent,omitempty"`
	Limit          client.Rate `json:"limit,omitzero"`
	Classes        []string    `json:"classes,omitempty"`
	Geometries     []string    `json:"geometries,omitempty"`
}

// OfTenant returns nil for a tenant without settings.
func OfTenant(t client.TenantInfo) *Tenant {
	s := &Tenant{t.QuotaBytes, t.QuotaVolumes, t.QuotaStored, t.QuotaBandwidth, t.Limit, append([]string(nil), t.Classes...), append([]string(nil), t.Geometries...)}
	if reflect.ValueOf(*s).IsZero() {
		return nil
	}
	return s
}

// Record returns the settings for the archive of a volume or, if isRun is set, of a run under a policy. It leaves out
// what does not exist, or what the caller may not read. It fails if the cell does not answer, because a restore
// would take the missing settings for absent ones.
func Record(ctx context.Context, cell *client.Cell, n layout.VolumeName, isRun bool, policy string) (json.RawMessage, error) {
	var s Settings
	var used []string
	var failure error
	found := func(err error) bool {
		if kind := errs.KindOf(err); kind != errs.NotFound && kind != errs.PermissionDenied {
			failure = cmp.Or(failure, err)
		}
		return err == nil
	}
	n.Snapshot = ""
	if !isRun {
		if v, err := cell.Volume(ctx, n.String()); found(err) {
			s.Volume, policy, used = Volume{v.K, v.M, v.Class, v.Tier, v.Limit, v.GuaranteedBytes > 0}, v.Name, []string{v.Class}
			if v.FileSystem {
				s.Quotas, err = quotasOf(ctx, cell, n)
				found(err)
			}
		}
	}
	if t, err := cell.LookUpTenant(ctx, n.Tenant); found(err) {
		s.Tenant, used = OfTenant(t), append(used, t.Classes...)
	}
	if classes, err := cell.Classes(ctx); found(err) {
		s.Classes = slices.DeleteFunc(classes, func(c client.Class) bool { return c.Builtin || !slices.Contains(used, c.Name) })
	}
	s.ByTenant = cell.Tenant() != ""
	if policy != "" && !s.ByTenant {
		p, err := cell.Policy(ctx, policy)
		if err == nil && p.From != "" {
			p, err = cell.Policy(ctx, p.From)
		}
		p.ArchivedAt, p.VerifiedAt, p.Problem, p.IdleTags = (time.Time{}), (time.Time{}), "", nil
		p.Warning, p.KeepsEarlier = "", false
		if found(err) {
			s.Policies = []client.Policy{p}
		}
	}
	encoded, _ := json.Marshal(s) // all its types can be encoded
	return encoded, errs.Wrap(failure, "record the settings")
}

// Decode is the inverse of Record.
func Decode(encoded []byte) (s Settings) {
	_ = json.Unmarshal(encoded, &s) // older archives have none
	return s
}
