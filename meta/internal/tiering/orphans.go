package tiering

import (
	"context"
	"iter"

	"strake/meta/internal/consensus"
	"strake/meta/state"
)

// A policy shares the fate of its volume: it is hidden while that is removed, resumes if it is
// undeleted, and is deleted once it is purged. A tenant is removed only after all its volumes.

// listed returns the policies whose volume's name is in use. If another volume has taken the
// name, the policy's problem says that it does not cover that one.
func listed(view *state.View) iter.Seq[policy] {
	return func(yield func(policy) bool) {
		for _, p := range policies.All(view, "") {
			if _, exists := view.VolumeByName(p.Tenant, p.Volume); (p.isPattern() || exists && !p.isOrphan(view)) && !yield(p) {
				return
			}
		}
	}
}

// isOrphan reports whether the policy's volume is gone for good.
func (p policy) isOrphan(view *state.View) bool {
	if _, err := p.volume(view); err == nil || p.isPattern() {
		return false
	}
	for after := p.key() + "/"; ; {
		next, _ := view.RemovedVolumes(p.Tenant, after, 1)
		if len(next) == 0 || next[0].Name != p.Volume {
			return true
		} else if p.Family == 0 || p.Family == next[0].FamilyID() {
			return false
		}
		after = next[0].RemovedKey()
	}
}

// dropOrphan deletes a policy unless it has been set again. If that fails, the next round retries.
func (c *Controller) dropOrphan(ctx context.Context, p policy) {
	var dropped bool
	err := c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		now, _ := policies.Get(tx, p.key())
		dropped = now == p
		if dropped {
			policies.Delete(tx, p.key())
		}
		return nil
	})
	if err == nil && dropped && p.From == "" {
		c.leader.Journal.Add("policy-removed", "the policy of "+p.name()+" was removed with its volume")
	}
}

// displaced returns why a policy has no volume, unless it needs none.
func (p policy) displaced(view *state.View) error {
	if _, err := p.volume(view); !p.isPattern() {
		return err
	}
	return nil
}
