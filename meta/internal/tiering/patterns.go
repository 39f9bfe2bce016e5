package tiering

import (
	"context"
	"fmt"
	"iter"
	"strings"
	"time"

	"strake/internal/layout"
	"strake/meta/internal/consensus"
	"strake/meta/state"
)

// A pattern gives a copy of its policy to each volume that it covers, unless that has its own or a more
// specific pattern covers it. The pattern's own job archives checkpoints.

const (
	// scanInterval is how soon a pattern finds a new volume or checkpoint.
	scanInterval = 5 * time.Second
	// maxPatterns bounds the work of a scan, and maxCopies that of one update.
	maxPatterns = 256
	maxCopies   = 256
)

// scan is what a look at all volumes has found.
type scan struct {
	at        time.Time
	published map[string]string // by pattern's key: changes when a checkpoint of its tenants is published
	uncovered int               // volumes for whose policy there is no room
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

// wantedFor returns the copy that a volume should have.
func wantedFor(patterns []policy, v *state.Volume) (best policy, ok bool) {
	for _, p := range patterns {
		if p.coversVolumes() && p.pattern().Covers(layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}) && (!ok || p.pattern().Outranks(best.pattern())) {
			best, ok = p, true
		}
	}
	return best.copyFor(v), ok && !v.IsData() && !v.FileSystem.Cache
}

// isCurrent reports whether a policy is no copy, or is what the patterns give its volume now.
func (p policy) isCurrent(view *state.View, patterns []policy) bool {
	v, err := p.volume(view)
	if p.From == "" || err != nil {
		return true
	}
	want, ok := wantedFor(patterns, &v)
	return ok && want == p.settings()
}

func allVolumes(view *state.View) iter.Seq[state.Volume] {
	return func(yield func(state.Volume) bool) {
		for after, more := "", true; more; {
			var page []state.Volume
			page, more = view.Volumes("", after, 0)
			for _, v := range page {
				after = v.Tenant + "/" + v.Name
				if !yield(v) {
					return
				}
			}
		}
	}
}

// changeFor returns the policy that a volume should have instead of the one that it has. It is zero for none.
func changeFor(view *state.View, patterns []policy, v *state.Volume) (want policy, changed bool) {
	old, exists := policies.Get(view, policyKey(v.Tenant, v.Name))
	if exists && old.From == "" && (old.isPattern() || old.Family == 0 || old.Family == v.FamilyID()) {
		return policy{}, false
	}
	want, ok := wantedFor(patterns, v)
	if !ok {
		return policy{}, exists && old.From != ""
	}
	return want.continuing(old), want != old.settings()
}

// applyPatterns brings the copies up to date, if a scan is due. A failure leaves it due.
func (c *Controller) applyPatterns(ctx context.Context, view *state.View) error {
	patterns, stale := patternsOf(view), false
	for _, p := range policies.All(view, "") {
		stale = stale || !p.isCurrent(view, patterns)
	}
	if !stale && (len(patterns) == 0 || c.rt.Now().Sub(c.lastScan().at) < scanInterval) {
		return nil
	}
	found, room := scan{at: c.rt.Now(), published: map[string]string{}}, maxPolicies-policies.Count(view, "")
	var changed []layout.VolumeID
	for v := range allVolumes(view) {
		notePublished(view, patterns, &v, found.published)
		if _, differs := changeFor(view, patterns, &v); !differs {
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
	if len(changed) > maxCopies {
		changed, found.at = changed[:maxCopies], time.Time{}
	}
	if err := c.updateCopies(ctx, changed); err != nil {
		return err
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	c.scan = found
	return nil
}

func (c *Controller) updateCopies(ctx context.Context, volumes []layout.VolumeID) error {
	if len(volumes) == 0 {
		return nil
	}
	return c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		patterns := patternsOf(tx.View)
		for _, id := range volumes {
			v, err := tx.Resolve(state.VolumeRef{ID: id})
			if err != nil {
				continue
			}
			if want, changed := changeFor(tx.View, patterns, &v); changed && want == (policy{}) {
				policies.Delete(tx, policyKey(v.Tenant, v.Name))
			} else if changed {
				policies.Put(tx, want.key(), want)
			}
		}
		return nil
	})
}

// notePublished keeps the newest published checkpoint of each pattern's tenants. A volume's name may
// abbreviate its run, so only the job can match that.
func notePublished(view *state.View, patterns []policy, v *state.Volume, published map[string]string) {
	if !strings.HasPrefix(v.Name, layout.CheckpointPrefix) {
		return
	}
	f, err := view.FindSnapshot(state.VolumeRef{ID: v.ID}, "published")
	for _, p := range patterns {
		if err == nil && p.Checkpoints && (layout.Pattern{Tenant: p.Tenant, Volume: "*"}).Matches(layout.VolumeName{Tenant: v.Tenant, Volume: v.Name}) {
			published[p.key()] = max(published[p.key()], fmt.Sprintf("%020d", f.ID))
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
