package archivejobs

import (
	"context"
	"fmt"
	"iter"

	"strake/internal/layout"
	"strake/internal/task"
	"strake/meta/consensus"
	"strake/meta/state"
)

// A policy follows the life cycle of its volume. It is hidden while the volume is removed, resumes if the
// volume is undeleted, and is deleted once the volume is purged. A tenant is removed only after all its
// volumes.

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

// orphanAttempts is how many times the store of a policy is asked to mark its volume as removed. All attempts
// together take about 4 minutes.
const orphanAttempts = 8

// retireOrphan deletes a policy once the volume is marked as removed in the policy's store, because this
// may be the last policy that names the store.
func (c *Controller) retireOrphan(ctx context.Context, running *task.Group, view *state.View, p policy) {
	key := jobKey{storeJob, "mark for the removal of " + p.key()}
	c.mu.Lock()
	j := c.jobs[key]
	finished := j != nil && !j.running && j.input != "" && (j.err == nil || j.failures >= orphanAttempts)
	c.mu.Unlock()
	if finished || !p.writes() || p.From != "" {
		c.dropOrphan(ctx, p)
		return
	}
	c.start(ctx, running, key, p.access(), fmt.Sprint(p.settings()), func(ctx context.Context, server layout.ServerID) error { return c.listVolumes(ctx, server, p) })
}

// forgetPurged deletes some of the histories and parked policies whose volumes are gone for good. inUse has the familyKey
// of each volume that is not removed.
func (c *Controller) forgetPurged(ctx context.Context, view *state.View, inUse map[string]bool) error {
	for v := range allVolumes(view, true) {
		inUse[familyKey(v.FamilyID())] = true
	}
	var gone []string
	for key := range histories.All(view, familyPrefix) {
		if !inUse[key] {
			gone = append(gone, key)
		}
	}
	for key := range parked.All(view, "") {
		if !inUse[key] {
			gone = append(gone, key)
		}
	}
	if len(gone) == 0 {
		return nil
	}
	return c.store.Update(ctx, 0, func(tx *consensus.Tx) error {
		for _, key := range gone[:min(len(gone), maxCopies)] {
			histories.Delete(tx, key)
			parked.Delete(tx, key)
		}
		return nil
	})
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
		c.leader.EventLog.Add("policy-removed", "the policy of "+p.name()+" was removed with its volume")
	}
}

// volumeError returns why a policy has no volume. It returns nil if the policy has one or needs none.
func (p policy) volumeError(view *state.View) error {
	if _, err := p.volume(view); !p.isPattern() {
		return err
	}
	return nil
}
