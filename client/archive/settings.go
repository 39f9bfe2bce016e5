package archive

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"maps"
	"reflect"
	"slices"
	"strings"
	"time"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/s3"
	"strake/internal/errs"
)

// settings are what a manifest records beside the data. Each part is missing if its writer could not read it.
type settings struct {
	Volume   volumeSettings  `json:"volume,omitzero"`
	Tenant   *tenantSettings `json:"tenant,omitempty"`
	Classes  []client.Class  `json:"classes,omitempty"`  // that those use, unless they are built in
	Policies []client.Policy `json:"policies,omitempty"` // the one that covers it
}

type volumeSettings struct {
	K            int         `json:"k"`
	M            int         `json:"m"`
	Class        string      `json:"class"`
	Tier         string      `json:"tier"`
	Limit        client.Rate `json:"limit,omitzero"`
	ReserveSpace bool        `json:"reserve_space,omitempty"`
}

type tenantSettings struct {
	QuotaBytes     uint64      `json:"quota_bytes,omitempty"`
	QuotaVolumes   uint64      `json:"quota_volumes,omitempty"`
	QuotaStored    uint64      `json:"quota_stored_bytes,omitempty"`
	QuotaBandwidth uint32      `json:"quota_bandwidth_percent,omitempty"`
	Limit          client.Rate `json:"limit,omitzero"`
	Classes        []string    `json:"classes,omitempty"`
	Geometries     []string    `json:"geometries,omitempty"`
}

// tenantSettingsOf returns nil for a tenant without settings.
func tenantSettingsOf(t client.TenantInfo) *tenantSettings {
	s := &tenantSettings{t.QuotaBytes, t.QuotaVolumes, t.QuotaStored, t.QuotaBandwidth, t.Limit, append([]string(nil), t.Classes...), append([]string(nil), t.Geometries...)}
	if reflect.ValueOf(*s).IsZero() {
		return nil
	}
	return s
}

// recordSettings leaves out what it cannot read, because the data matters more.
func recordSettings(ctx context.Context, src *source) json.RawMessage {
	var s settings
	var used []string
	cell, policy := src.cell, src.policy
	if v, err := cell.Volume(ctx, headOf(src.name)); err == nil && src.manifest.Checkpoint == nil {
		s.Volume, policy, used = volumeSettings{v.K, v.M, v.Class, v.Tier, v.Limit, v.GuaranteedBytes > 0}, v.Name, []string{v.Class}
	}
	if t, err := cell.LookUpTenant(ctx, src.name.Tenant); err == nil {
		s.Tenant, used = tenantSettingsOf(t), append(used, t.Classes...)
	}
	classes, _ := cell.Classes(ctx)
	s.Classes = slices.DeleteFunc(classes, func(c client.Class) bool { return c.Builtin || !slices.Contains(used, c.Name) })
	if policy != "" && cell.Tenant() == "" { // a tenant may not read policies
		p, err := cell.Policy(ctx, policy)
		if err == nil && p.From != "" {
			p, err = cell.Policy(ctx, p.From)
		}
		p.ArchivedAt, p.VerifiedAt, p.Problem, p.IdleTags = (time.Time{}), (time.Time{}), "", nil
		if err == nil {
			s.Policies = []client.Policy{p}
		}
	}
	encoded, _ := json.Marshal(s) // all its types can be encoded
	return encoded
}

func decodeSettings(encoded []byte) (s settings) {
	_ = json.Unmarshal(encoded, &s) // older archives have none
	return s
}

// createAsArchived calls create with the archived geometry, tier and class, unless the options name others. If the
// cell refuses them, it leaves out as few as it can.
func (j *restorer) createAsArchived(create func(client.VolumeOptions) error) (err error) {
	was := decodeSettings(j.manifest.Settings).Volume
	const geometry, tier, class = 1, 2, 4
	var tried []client.VolumeOptions
	for _, without := range []int{0, class, tier, geometry, class | tier, class | geometry, tier | geometry, class | tier | geometry} {
		o := client.VolumeOptions{K: j.o.K, M: j.o.M, Tier: j.o.Tier}
		var dropped []string
		if o.K == 0 && without&geometry == 0 {
			o.K, o.M = was.K, was.M
		} else if o.K == 0 {
			dropped = append(dropped, fmt.Sprintf("geometry %d+%d", was.K, was.M))
		}
		if o.Tier == "" && without&tier == 0 {
			o.Tier = was.Tier
		} else if o.Tier == "" {
			dropped = append(dropped, "tier "+was.Tier)
		}
		if without&class == 0 {
			o.Class = was.Class
		} else {
			dropped = append(dropped, "class "+was.Class)
		}
		if slices.Contains(tried, o) {
			continue
		}
		tried, err = append(tried, o), create(o)
		switch errs.KindOf(err) {
		case errs.OK:
			j.dropped = dropped
			return nil
		case errs.AlreadyExists, errs.Canceled, errs.Deadline, errs.Unauthenticated:
			return err
		}
	}
	return err
}

// restoreLimit gives a new volume its rate limit.
func (j *restorer) restoreLimit(ctx context.Context) {
	if was := decodeSettings(j.manifest.Settings).Volume.Limit; was != (client.Rate{}) {
		if _, err := j.cell.SetVolumeQoS(ctx, j.scratch(), client.QoSChange{LimitBytes: &was.Bytes, LimitOps: &was.Ops}); err != nil {
			j.dropped = append(j.dropped, "rate limit")
		}
	}
}

// restoreReservation reserves a new volume's space, which is not possible before it has its name.
func (j *restorer) restoreReservation(ctx context.Context) {
	if decodeSettings(j.manifest.Settings).Volume.ReserveSpace {
		if _, err := j.cell.ReserveSpace(ctx, headOf(j.to), true); err != nil {
			j.dropped = append(j.dropped, "reserved space")
		}
	}
}

func (j *restorer) droppedSettings() string {
	if len(j.dropped) == 0 {
		return ""
	}
	return fmt.Sprintf("this cell does not allow %s its former %s; see `strake volume set`", headOf(j.to), strings.Join(j.dropped, ", "))
}

// restoreClasses adds the missing classes of an archive. If that fails, the volume's restore warns.
func restoreClasses(ctx context.Context, cell *client.Cell, a Info) {
	for _, class := range decodeSettings([]byte(a.settings)).Classes {
		if _, err := cell.Class(ctx, class.Name); errors.Is(err, errs.NotFound) && cell.Tenant() == "" {
			class.Number, class.Changed = 0, 0
			_, _ = cell.AddClass(ctx, class)
		}
	}
}

// RestoredSettings is the result of RestoreSettings.
type RestoredSettings struct {
	Tenants  []string `json:"tenants,omitempty"`
	Policies []string `json:"policies,omitempty"`
	Warnings []string `json:"warnings,omitempty"` // name what was not restored
}

// RestoreSettings restores the tenants and policies that the newest archives record, unless the cell has settings
// for them. Call it after RestoreAll, which quotas could stop. pattern is as for List. The policies archive to
// the URL policiesTo, or to this store if it is empty. A policy for any other store is left out, because
// whoever can write to this one could have chosen it.
func (s *Store) RestoreSettings(ctx context.Context, cell *client.Cell, pattern, policiesTo string) (r RestoredSettings, _ error) {
	to, err := s3.ParseURL(cmp.Or(policiesTo, s.URL()))
	if err != nil || cell.Tenant() != "" {
		return r, err
	}
	list, err := s.List(ctx, pattern)
	slices.SortStableFunc(list, func(a, b Info) int { return a.CreatedAt.Compare(b.CreatedAt) })
	tenants, newest := map[string]*tenantSettings{}, map[string]int{}
	for i, a := range list {
		if n, _ := parseName(a.Name); a.settings != "" {
			tenants[n.Tenant], newest[headOf(n)] = decodeSettings([]byte(a.settings)).Tenant, i
		}
	}
	policies := map[string]client.Policy{}
	renamed := formerNames(list, newest)
	for _, i := range slices.Sorted(maps.Values(newest)) {
		if head, _, _ := strings.Cut(list[i].Name, "@"); renamed[head] != "" {
			r.Warnings = append(r.Warnings, head+" is a former name of "+renamed[head]+"; remove it unless you need its older data or tags")
			continue
		}
		for _, p := range decodeSettings([]byte(list[i].settings)).Policies {
			policies[p.Volume] = p
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tenants)) {
		if done, err := restoreTenant(ctx, cell, name, tenants[name]); err != nil {
			r.Warnings = append(r.Warnings, "the settings of tenant "+name+" are not restored: "+err.Error())
		} else if done {
			r.Tenants = append(r.Tenants, name)
		}
	}
	for _, name := range slices.Sorted(maps.Keys(policies)) {
		if done, err := s.restorePolicy(ctx, cell, policies[name], to.Dir().String()); err != nil {
			r.Warnings = append(r.Warnings, "the policy of "+name+" is not restored: "+err.Error())
		} else if done {
			r.Policies = append(r.Policies, name)
		}
	}
	return r, err
}

// formerNames maps the names that a volume had to its last one. newest has each name's newest archive in list, which is oldest first.
func formerNames(list []Info, newest map[string]int) map[string]string {
	renamed, last := map[string]string{}, map[format.Origin]string{}
	for _, i := range slices.Backward(slices.Sorted(maps.Values(newest))) {
		o := list[i].origin
		volume := format.Origin{Cell: o.Cell, Volume: cmp.Or(o.Oldest, o.Volume)}
		if head, _, _ := strings.Cut(list[i].Name, "@"); last[volume] == "" {
			last[volume] = head
		} else {
			renamed[head] = last[volume]
		}
	}
	return renamed
}

func restoreTenant(ctx context.Context, cell *client.Cell, name string, t *tenantSettings) (done bool, _ error) {
	if now, err := cell.LookUpTenant(ctx, name); t == nil || err == nil && tenantSettingsOf(now) != nil {
		return false, nil
	}
	change := client.TenantChange{QuotaBytes: &t.QuotaBytes, QuotaVolumes: &t.QuotaVolumes, QuotaStored: &t.QuotaStored, QuotaBandwidth: &t.QuotaBandwidth,
		LimitBytes: &t.Limit.Bytes, LimitOps: &t.Limit.Ops, Classes: &t.Classes, Geometries: &t.Geometries}
	_, err := cell.CreateTenant(ctx, name, change)
	if errors.Is(err, errs.AlreadyExists) {
		_, err = cell.SetTenant(ctx, name, change)
	}
	return err == nil, err
}

func (s *Store) restorePolicy(ctx context.Context, cell *client.Cell, p client.Policy, url string) (done bool, _ error) {
	if now, err := cell.Policy(ctx, p.Volume); err == nil && now.From == "" {
		return false, nil
	}
	if p.URL != "" {
		if p.URL != s.URL() || p.Endpoint != "" && p.Endpoint != s.endpoint {
			return false, errs.New(errs.Conflict, "", "it archives to another store, %q", strings.TrimSpace(p.URL+" "+p.Endpoint))
		}
		p.URL = url
	}
	effect, err := PreviewPolicy(ctx, cell, p)
	switch {
	case errors.Is(err, errs.Conflict):
		return false, errs.New(errs.Conflict, "", "%s belongs to another cell; run this again with --policies-to and a new prefix", p.URL)
	case err != nil:
		return false, err
	case effect.Archives != 0 || effect.Snapshots != 0:
		return false, errs.New(errs.Conflict, "", "it would delete snapshots or archives; set it with `strake policy set`")
	}
	err = cell.SetPolicy(ctx, p)
	return err == nil, err
}
