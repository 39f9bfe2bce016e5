package archivejobs

import (
	"cmp"
	"context"
	"fmt"
	"hash/fnv"
	"iter"
	"slices"
	"strings"
	"time"

	"strake/internal/layout"
	"strake/meta/consensus"
	"strake/meta/state"
)

// A pattern is a policy whose name has wildcards, or that is for the checkpoints of a run. It gives a copy
// of its policy to each volume that it covers, unless the volume has its own policy or a more specific
// pattern covers it. The pattern's own job archives checkpoints.

const (
	// scanInterval is how soon a pattern finds a new volume or checkpoint.
	scanInterval = 5 * time.Second
	// maxPatterns bounds the work of a scan, and maxCopies bounds the work of one update.
	maxPatterns = 256
	maxCopies   = 64
)

// scan is the result of one pass over all volumes.
type scan struct {
	at        time.Time
	published map[string]uint64 // by pattern's key: changes when a checkpoint of its tenants is published, held, released or removed
	uncovered int               // volumes that get no policy because maxPolicies is reached
	names     uint64            // a hash that changes when a volume is created, renamed, removed or undeleted
}

func (p policy) isPattern() bool { return p.Checkpoints || p.Wildcard }

func (p policy) pattern() layout.Pattern { return layout.Pattern{Tenant: p.Tenant, Volume: p.Volume} }

// coversVolumes is false for a pattern that is only for checkpoints.
func (p policy) coversVolumes() bool {
	return !p.Checkpoints || p.Every > 0 || p.Tags || p.EvictAfter > 0
}

// copyFor returns the policy that a pattern gives a volume.
func (p policy) copyFor(v *state.Volume) policy {
	p = p.settings()
	p.From, p.Tenant, p.Volume, p.Family, p.Checkpoints, p.Wildcard = p.name(), v.Tenant, v.Name, v.FamilyID(), false, false
	if v.IsIndex() {
		p.EvictAfter = 0
	}
	return p
}

func patternsOf(view *state.View) (list []policy) {
	for _, p := range policies.All(view, "") {
		if p.isPattern() {
			list = append(list, p)
		}
	}
	return list
}

// copyFromPatterns returns the copy that the patterns give a volume, or none.
func copyFromPatterns(patterns []policy, v *state.Volume) policy {
	var best policy
	for _, p := range patterns {
		if p.coversVolumes() && p.pattern().Covers(layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}) && (best.isNone() || p.pattern().Outranks(best.pattern())) {
			best = p
		}
	}
	if best.isNone() || v.IsData() || v.FileSystem.Cache {
		return policy{}
	}
	return best.copyFor(v)
}

// isCurrent reports whether a policy is up to date: either it is not a copy of a pattern, or it is the copy
// that its volume should have now.
func (p policy) isCurrent(view *state.View, patterns []policy) bool {
	v, err := p.volume(view)
	return p.From == "" || err != nil || wantedFor(view, patterns, &v).settings() == p.settings()
}

// allVolumes returns the volumes that are in use, or those that are removed and can be undeleted.
func allVolumes(view *state.View, removed bool) iter.Seq[state.Volume] {
	list := view.Volumes
	if removed {
		list = view.RemovedVolumes
	}
	return func(yield func(state.Volume) bool) {
		for after, more := "", true; more; {
			var page []state.Volume
			page, more = list("", after, 0)
			for _, v := range page {
				after = v.Tenant + "/" + v.Name
				if removed {
					after = v.RemovedKey()
				}
				if !yield(v) {
					return
				}
			}
		}
	}
}

// needsChange reports whether the table has a policy under a volume's name that differs from the one that
// the volume should have.
func needsChange(view *state.View, patterns []policy, v *state.Volume) bool {
	stored, _ := policies.Get(view, policyKey(v.Tenant, v.Name))
	wanted := wantedFor(view, patterns, v)
	if wanted.isNone() {
		return stored.From != ""
	}
	return wanted.settings() != stored.settings()
}

// scanVolumes brings the copies up to date, if a scan is due. After a failure, the scan is still due.
func (c *Controller) scanVolumes(ctx context.Context) error {
	if err := c.copying.Acquire(ctx); err != nil {
		return err
	}
	defer c.copying.Release()
	view := c.store.View()
	patterns, stale, inUse := patternsOf(view), false, parked.Count(view, "") > 0
	for _, p := range policies.All(view, "") {
		stale, inUse = stale || !p.isCurrent(view, patterns), true
	}
	if !stale && (!inUse || c.rt.Now().Sub(c.lastScan().at) < scanInterval) {
		return nil
	}
	found := scan{at: c.rt.Now(), published: map[string]uint64{}}
	var changed []layout.VolumeID
	names, families, room := fnv.New64a(), map[string]bool{}, maxPolicies-policies.Count(view, "")
	for v := range allVolumes(view, false) {
		notePublished(view, patterns, &v, found.published)
		families[familyKey(v.FamilyID())] = true
		if layout.ReservedFor(v.Name) == "" {
			fmt.Fprintln(names, v.Tenant, v.Name, uint64(v.ID))
		}
		if !needsChange(view, patterns, &v) {
			continue
		}
		if _, exists := policies.Get(view, policyKey(v.Tenant, v.Name)); !exists {
			room--
			if room < 0 {
				found.uncovered++
				continue
			}
		}
		changed = append(changed, v.ID)
	}
	found.names = names.Sum64()
	if err := cmp.Or(c.updateCopies(ctx, changed, nil), c.forgetPurged(ctx, view, families)); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scan = found
	return nil
}

// updateCopies gives volumes the policies that they should have. set is the pattern that has just been set for them, or nil.
// The caller holds copying.
func (c *Controller) updateCopies(ctx context.Context, volumes []layout.VolumeID, set *setRequest) error {
	for batch := range slices.Chunk(volumes, maxCopies) {
		err := c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
			patterns, room := patternsOf(tx.View), maxPolicies-policies.Count(tx, "")
			for _, id := range batch {
				v, err := tx.Resolve(state.VolumeRef{ID: id})
				if err != nil || v.Removed {
					continue
				}
				if _, exists := policies.Get(tx, policyKey(v.Tenant, v.Name)); !exists {
					room--
					if room < 0 {
						continue
					}
				}
				p, h := effectivePolicy(tx.View, patterns, &v)
				if set != nil && p.From == set.name() {
					h = set.historyOf(tx.View, &v)
				}
				assign(tx, &v, p, h)
			}
			return nil
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// notePublished hashes the published checkpoints of each pattern's tenants. A volume's name may
// abbreviate its run, so only the job can match the run against the pattern.
func notePublished(view *state.View, patterns []policy, v *state.Volume, published map[string]uint64) {
	if !strings.HasPrefix(v.Name, layout.CheckpointPrefix) {
		return
	}
	f, err := view.FindSnapshot(state.VolumeRef{ID: v.ID}, "published")
	for _, p := range patterns {
		if err == nil && p.Checkpoints && (layout.Pattern{Tenant: p.Tenant, Volume: "*"}).Matches(layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}) {
			held, _ := view.FindSnapshot(state.VolumeRef{ID: v.ID}, "held") // Earlier releases keep the holds here.
			hash := fnv.New64a()
			fmt.Fprintln(hash, published[p.key()], uint64(f.ID), len(f.Holds)+len(held.Holds))
			published[p.key()] = hash.Sum64()
		}
	}
}

func (c *Controller) lastScan() scan {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.scan
}

// scanSoon makes the next round scan.
func (c *Controller) scanSoon() {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scan.at = time.Time{}
}
