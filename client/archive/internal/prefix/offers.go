package prefix

import (
	"context"
	"fmt"
	"hash/fnv"
	"maps"
	"slices"
	"strings"

	"golang.org/x/sync/errgroup"

	"strake/client/archive/internal/lineage"
	"strake/client/archive/internal/repo"
	"strake/client/archive/internal/versions"
	"strake/internal/errs"
	"strake/internal/layout"
)

// maxOffers keeps a list of offers within the size of a request.
const maxOffers = 16 << 10

// Offer tells a standby that the store has something to replicate under a name. It summarizes that name's
// archives, as far as a listing of the store shows them.
type Offer struct {
	Name layout.VolumeName
	// Fingerprint changes when an archive is completed or removed, and when the source renames, evicts or removes something.
	Fingerprint uint64
	Newest      string // the archive that was written last, or ""
}

// Offers describes the names that a pattern covers. For each name it lists one directory and reads one
// catalog. It reads no manifest.
func (p Prefix) Offers(ctx context.Context, pattern layout.Pattern) (offers []Offer, err error) {
	tenants := []string{pattern.Tenant}
	if strings.ContainsAny(pattern.Tenant, "*?") {
		if tenants, err = p.Tenants(ctx); err != nil {
			return nil, err
		}
	}
	lists := map[string]map[string]lineage.List{} // by tenant
	for _, tenant := range tenants {
		if !(layout.Pattern{Tenant: pattern.Tenant, Volume: "*"}).Matches(layout.VolumeName{Tenant: tenant}) {
			continue
		}
		if lists[tenant], err = p.Lists(ctx, tenant); err != nil && !repo.IsUnreadable(err) {
			return nil, err
		}
		directories, err := p.directories(ctx, p.Dir+tenant+"/")
		if err != nil {
			return nil, err
		}
		for _, name := range withNewNames(directories, lists[tenant]) {
			if n := (layout.VolumeName{Tenant: tenant, Volume: name}); pattern.Covers(n) {
				offers = append(offers, Offer{Name: n})
			}
		}
	}
	if len(offers) > maxOffers {
		return nil, errs.New(errs.TooLarge, "", "the store has %d names that match, and the limit is %d", len(offers), maxOffers).WithHint("use several narrower patterns")
	}
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(searchWorkers)
	for i, o := range offers {
		group.Go(func() error { return p.describe(ctx, &offers[i], lists[o.Name.Tenant]) })
	}
	return offers, group.Wait()
}

// withNewNames adds the names of renamed volumes, which may have all their archives under former names.
func withNewNames(directories []string, lists map[string]lineage.List) []string {
	for _, l := range lists {
		for _, e := range l.Volumes {
			if e.Name != "" && len(e.Former) > 0 {
				directories = append(directories, e.Name)
			}
		}
	}
	slices.Sort(directories)
	return slices.Compact(directories)
}

func (p Prefix) describe(ctx context.Context, o *Offer, lists map[string]lineage.List) error {
	catalog, err := p.Catalog(ctx, o.Name)
	if err != nil {
		return err
	}
	roots, err := p.Repo(o.Name).Roots(ctx)
	for _, root := range roots {
		if !root.Draft && !root.IsHold() {
			o.Newest = root.Snapshot
		}
	}
	o.Fingerprint = fingerprint(o.Name.Volume, roots, lists, catalog)
	return err
}

func fingerprint(name string, roots []repo.Root, lists map[string]lineage.List, catalog versions.Catalog) uint64 {
	hash := fnv.New64a()
	_, _ = hash.Write(catalog.Encode()) // It never fails.
	for _, root := range roots {
		if !root.Draft {
			fmt.Fprintln(hash, root.ID)
		}
	}
	for _, cell := range slices.Sorted(maps.Keys(lists)) {
		for _, e := range lists[cell].Volumes {
			if e.Name == name || slices.Contains(e.Former, name) {
				fmt.Fprintln(hash, cell, e.Name, e.IDs)
			}
		}
	}
	return hash.Sum64()
}
