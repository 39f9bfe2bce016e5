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
	"strake/internal/errs"
	"strake/internal/layout"
)

// maxOffers keeps a list of offers within the size of a request.
const maxOffers = 16 << 10

// Offers returns a fingerprint for each name that a pattern covers, by TENANT/NAME. It changes when an archive is completed or
// removed, and when the volume is renamed or removed. It takes one listing for each name, and reads no manifest.
func (p Prefix) Offers(ctx context.Context, pattern layout.Pattern) (map[string]uint64, error) {
	scope := pattern.Tenant + "/"
	if strings.ContainsAny(scope, "*?") {
		scope = ""
	}
	names, err := p.Volumes(ctx, scope)
	if err != nil {
		return nil, err
	}
	names = slices.DeleteFunc(names, func(n layout.VolumeName) bool { return !pattern.Covers(n) })
	if len(names) > maxOffers {
		return nil, errs.New(errs.TooLarge, "", "the store has %d names that match, and the limit is %d", len(names), maxOffers).WithHint("use several narrower patterns")
	}
	lists := map[string]map[string]lineage.List{} // by tenant
	for _, n := range names {
		if _, known := lists[n.Tenant]; !known {
			lists[n.Tenant], err = p.Lists(ctx, n.Tenant)
		}
		if err != nil && !repo.IsUnreadable(err) {
			return nil, err
		}
	}
	fingerprints := make([]uint64, len(names))
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(searchWorkers)
	for i, n := range names {
		group.Go(func() error {
			roots, err := p.Repo(n).Roots(ctx)
			fingerprints[i] = fingerprint(n.Volume, roots, lists[n.Tenant])
			return err
		})
	}
	err = group.Wait()
	offers := map[string]uint64{}
	for i, n := range names {
		offers[n.Tenant+"/"+n.Volume] = fingerprints[i]
	}
	return offers, err
}

func fingerprint(name string, roots []repo.Root, lists map[string]lineage.List) uint64 {
	hash := fnv.New64a()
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
