package archive

import (
	"cmp"
	"context"
	"errors"
	"maps"
	"slices"
	"strings"

	"strake/client"
	"strake/client/archive/internal/format"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/settings"
	"strake/client/s3"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// RestoredSettings is the result of RestoreSettings.
type RestoredSettings struct {
	Tenants  []string `json:"tenants,omitempty"`
	Policies []string `json:"policies,omitempty"`
	Warnings []string `json:"warnings,omitempty"` // these name what was not restored
	// FailedPolicies are the volumes and patterns that had a policy and have none now.
	FailedPolicies []string `json:"failed_policies,omitempty"`
	// RemovedVolumes are the names whose volume had been removed, whether or not they were restored.
	RemovedVolumes []string `json:"removed_volumes,omitempty"`
}

// RestoreSettings restores the tenants and policies that the newest archives record, unless the cell has settings
// for them. Call it after RestoreAll, because quotas could make RestoreAll fail. pattern is as for List.
// The policies archive to the URL policiesTo, or to this store if it is empty. A policy for any other store
// is left out, because anyone who can write to this store could have chosen that store's URL. If policiesTo
// is set, the policy that made these archives is restored even if it names another store, of which this
// store is then taken to be a replica.
func (s *Store) RestoreSettings(ctx context.Context, cell *client.Cell, pattern, policiesTo string) (r RestoredSettings, _ error) {
	to, err := s3.ParseURL(cmp.Or(policiesTo, s.URL()))
	if err != nil {
		return r, err
	}
	sets, err := s.archiveSets(ctx, scopeFor(cell, pattern))
	var newest []recorded
	for _, set := range sets {
		for _, f := range set.faults {
			if !repo.ConcernsOne(f.err) && !errors.Is(f.err, errs.NotFound) { // RestoreAll has reported the permanent faults
				err = cmp.Or(err, errs.Wrap(f.err, "restore the settings of %s", f.Name))
			}
		}
		r.describeNames(set)
		newest = append(newest, recordsOf(set)...)
	}
	slices.SortStableFunc(newest, func(a, b recorded) int { return a.CreatedAt.Compare(b.CreatedAt) })
	tenants, policies := map[string]*settings.Tenant{}, map[string]recorded{}
	for _, one := range newest {
		if one.settings != "" && cell.Tenant() == "" {
			tenants[one.name().Tenant] = settings.Decode([]byte(one.settings)).Tenant
		}
		if one.policy.Volume != "" {
			policies[one.policy.Volume] = one
		}
	}
	for _, name := range slices.Sorted(maps.Keys(tenants)) {
		if done, failure := restoreTenant(ctx, cell, name, tenants[name]); failure != nil {
			r.Warnings = append(r.Warnings, "the settings of tenant "+name+" are not restored: "+failure.Error())
			err = cmp.Or[error](err, errs.New(errs.KindOf(failure), "restore the settings of tenant "+name, "%v", failure).
				WithHint("it has no quotas; fix the cause and run the command again, or use `strake tenant set`"))
		} else if done {
			r.Tenants = append(r.Tenants, name)
		}
	}
	for _, name := range slices.SortedFunc(maps.Keys(policies), mostSpecificFirst) {
		if cell.Tenant() != "" && policiesTo == "" {
			break // a tenant may not set policies, and has not asked for them
		}
		if done, err := s.restorePolicy(pb.MayAddTenant(ctx), cell, policies[name], to.Dir().String(), policiesTo != ""); err != nil {
			r.Warnings, r.FailedPolicies = append(r.Warnings, "the policy of "+name+" is not restored: "+err.Error()), append(r.FailedPolicies, name)
		} else if done {
			r.Policies = append(r.Policies, name)
		}
	}
	return r, err
}

// mostSpecificFirst orders policies so that a broader pattern never briefly covers a volume before the
// volume's own policy is restored.
func mostSpecificFirst(a, b string) int {
	p, _ := layout.ParsePattern(a)
	q, _ := layout.ParsePattern(b)
	switch {
	case !layout.IsPattern(a) && !layout.IsPattern(b):
		return strings.Compare(a, b)
	case !layout.IsPattern(a) || layout.IsPattern(b) && p.Outranks(q):
		return -1
	}
	return 1
}

// describeNames reports which of an archive set's volumes were renamed, removed or superseded.
func (r *RestoredSettings) describeNames(set *archiveSet) {
	for _, a := range slices.Backward(set.archives) {
		var warning string
		switch former := headOf(a.name()); {
		case a.superseded:
			warning = "an earlier volume named " + set.name.String() + " is not restored, except for its tags; `strake archive restore --as` restores its archives"
		case a.Removed && !slices.Contains(r.RemovedVolumes, set.name.String()):
			r.RemovedVolumes = append(r.RemovedVolumes, set.name.String())
		case former != set.name.String():
			warning = former + " is a former name of " + set.name.String() + ", which has that volume's newest data; its older archives keep the former name"
		}
		if warning != "" && !slices.Contains(r.Warnings, warning) {
			r.Warnings = append(r.Warnings, warning)
		}
	}
}

// recorded is the archive whose settings are restored for a volume or a run.
type recorded struct {
	Info
	policy   client.Policy // zero if there was no policy; only Volume is set if the archive records no details
	archived bool          // that policy has made archives in this store
}

// recordsOf returns the last archive of the set's volume, and the last archive of its run.
func recordsOf(set *archiveSet) (list []recorded) {
	checkpoints := slices.DeleteFunc(slices.Clone(set.archives), func(a Info) bool { return a.Kind != format.KindCheckpoint })
	for _, archives := range [][]Info{set.ofVolume(), checkpoints} {
		var last recorded
		var stores []string // the URLs of the policies that made these archives
		slices.SortStableFunc(archives, func(a, b Info) int { return a.CreatedAt.Compare(b.CreatedAt) })
		for _, a := range archives {
			was := settings.Decode([]byte(a.settings))
			byPolicy := a.policy != "" || a.byPolicy || !a.manual && isScheduled(a.Name, a.Kind)
			switch {
			case len(was.Policies) > 0:
				last.policy = was.Policies[0]
			case byPolicy: // its key is missing, or its release recorded no settings
				last.policy = client.Policy{Volume: cmp.Or(a.policy, set.name.String())}
			case a.settings != "" && !was.ByTenant && a.Kind != format.KindCheckpoint:
				last.policy = client.Policy{}
			}
			if byPolicy {
				stores = append(stores, last.policy.URL)
			}
			last.Info = a
		}
		if last.policy.Volume != "" && !last.policy.Checkpoints && !layout.IsPattern(last.policy.Volume) {
			last.policy.Volume = set.name.String()
		}
		if last.Name != "" {
			last.archived = slices.Contains(stores, last.policy.URL)
			list = append(list, last)
		}
	}
	return list
}

func restoreTenant(ctx context.Context, cell *client.Cell, name string, t *settings.Tenant) (done bool, _ error) {
	if t == nil {
		return false, nil
	}
	if now, err := cell.LookUpTenant(ctx, name); !errors.Is(err, errs.NotFound) && (err != nil || settings.OfTenant(now) != nil) {
		return false, err
	}
	change := client.TenantChange{QuotaBytes: &t.QuotaBytes, QuotaVolumes: &t.QuotaVolumes, QuotaStored: &t.QuotaStored, QuotaBandwidth: &t.QuotaBandwidth,
		LimitBytes: &t.Limit.Bytes, LimitOps: &t.Limit.Ops, Classes: &t.Classes, Geometries: &t.Geometries}
	_, err := cell.CreateTenant(ctx, name, change)
	if errors.Is(err, errs.AlreadyExists) {
		_, err = cell.SetTenant(ctx, name, change)
	}
	return err == nil, err
}

// restorePolicy sets a recorded policy, and makes it archive to url. moves is set if the caller chose that
// URL explicitly.
func (s *Store) restorePolicy(ctx context.Context, cell *client.Cell, from recorded, url string, moves bool) (done bool, _ error) {
	p := from.policy
	unrecorded := p.Every == 0 && p.URL == ""
	if now, err := cell.Policy(ctx, p.Volume); err == nil && (now.From == "" || unrecorded) {
		return false, nil
	} else if err != nil && !errors.Is(err, errs.NotFound) {
		return false, err
	}
	if !p.Checkpoints && !layout.IsPattern(p.Volume) && from.Removed {
		if _, err := cell.Volume(ctx, p.Volume); errors.Is(err, errs.NotFound) { // it was left out
			return false, nil
		}
	}
	elsewhere := p.URL != s.URL() || p.Endpoint != "" && p.Endpoint != s.endpoint
	switch {
	case unrecorded:
		return false, errs.New(errs.NotFound, "", "its archives do not record it, or their key is missing; set it with `strake policy set`")
	case p.URL == "":
	case elsewhere && !(moves && from.archived):
		return false, errs.New(errs.Conflict, "", "it archives to another store, %q", strings.TrimSpace(p.URL+" "+p.Endpoint))
	case p.Endpoint != "":
		p.URL, p.Endpoint = url, s.endpoint
	default:
		p.URL = url
	}
	full := p.WithDefaults()
	p.Partial = p.Partial || full.Tags != p.Tags || full.Checkpoints != p.Checkpoints // a recorded policy keeps its meaning
	effect, err := PreviewPolicy(ctx, cell, p)
	switch {
	case errors.Is(err, errs.Conflict):
		return false, errs.New(errs.Conflict, "", "%s belongs to another cell; run this again with --policies-to and a new prefix", p.URL)
	case err != nil:
		return false, err
	case effect.StoreError != nil && (effect.Archives != 0 || effect.Snapshots != 0):
		return false, errs.Wrap(effect.StoreError, "the cell cannot list %s", p.URL)
	case effect.Archives != 0 || effect.Snapshots != 0:
		return false, errs.New(errs.Conflict, "", "it would delete snapshots or archives; set it with `strake policy set`")
	}
	err = cell.SetPolicy(ctx, p)
	return err == nil, err
}
