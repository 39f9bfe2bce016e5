package archivejobs

import (
	"slices"

	"strake/internal/errs"
	"strake/meta/consensus"
	"strake/meta/standby"
	"strake/meta/state"
	"strake/meta/state/table"
)

// parked holds a volume's own policy, by familyKey, while another policy is stored under the volume's name.
// That happens to a removed volume whose name is used again, and to a volume that gets the name of a run.
// The policy is restored once nothing else uses the name.
const parked table.Table[policy] = "parked-policies"

// isNone reports whether p stands for the absence of a policy.
func (p policy) isNone() bool { return p.Volume == "" }

// isFor reports whether a policy that is stored under a volume's name belongs to that volume.
func (p policy) isFor(v *state.Volume) bool {
	return !p.isNone() && !p.isPattern() && (p.Family == 0 || p.Family == v.FamilyID())
}

// storedFor returns the policy that the table has for a volume, or none.
func storedFor(view *state.View, v *state.Volume) policy {
	if p, _ := policies.Get(view, policyKey(v.Tenant, v.Name)); p.isFor(v) {
		return p
	}
	return policy{}
}

// wantedFor returns the policy that a volume should have: its own, or else a copy of a pattern, or else
// none. A pattern is a policy for a wildcard name or a training run; see patterns.go.
func wantedFor(view *state.View, patterns []policy, v *state.Volume) policy {
	stored, _ := policies.Get(view, policyKey(v.Tenant, v.Name))
	own, isParked := parked.Get(view, familyKey(v.FamilyID()))
	switch {
	case stored.isPattern(): // the policy of a training run is stored under this name
		return policy{}
	case standby.IsReplica(view, v):
		return policy{}
	case stored.isFor(v) && stored.From == "":
		return stored
	case isParked:
		own.Volume = v.Name
		return own
	}
	return copyFromPatterns(patterns, v).withResultsOf(stored)
}

// effectivePolicy returns the policy that a volume should have, and its history under that policy. The stored
// policy and history may be out of date.
func effectivePolicy(view *state.View, patterns []policy, v *state.Volume) (policy, history) {
	stored, wanted := storedFor(view, v), wantedFor(view, patterns, v)
	if own, isParked := parked.Get(view, familyKey(v.FamilyID())); isParked && stored.isNone() {
		stored = own
	}
	return wanted, historyOf(view, v, stored).afterUnpreviewedChange(stored, wanted)
}

// assign gives a volume a policy, or none, with its history. Every change of a volume's policy is made here.
func assign(tx *consensus.Tx, v *state.Volume, p policy, h history) {
	key, family := policyKey(v.Tenant, v.Name), familyKey(v.FamilyID())
	histories.Put(tx, family, h)
	other, taken := policies.Get(tx, key)
	own := !p.isNone() && p.From == ""
	switch {
	case other.isPattern():
		if own {
			parked.Put(tx, family, p)
		}
		return
	case p.isNone():
		if other.isFor(v) || other.From != "" {
			policies.Delete(tx, key)
		}
		return
	case taken && !other.isFor(v) && other.From == "" && !other.isOrphan(tx.View):
		parked.Put(tx, familyKey(other.Family), other)
	}
	policies.Put(tx, key, p)
	if _, isParked := parked.Get(tx, family); isParked && own {
		parked.Delete(tx, family)
	}
}

// Rename makes a volume's policy follow it to a new name, and returns warnings for the user. A pattern's copy becomes
// the volume's own policy, unless a pattern for the new name protects the volume as well. A rename therefore ends no backups.
func Rename(tx *consensus.Tx, v *state.Volume, name string) (warnings []string, _ error) {
	patterns, renamed := patternsOf(tx.View), *v
	renamed.Name = name
	old, h := effectivePolicy(tx.View, patterns, v)
	next := old
	next.Volume, next.Family, next.From = name, v.FamilyID(), ""
	if fromPattern := copyFromPatterns(patterns, &renamed); old.isNone() || old.From != "" && fromPattern.protectsLike(old) {
		next = fromPattern.withResultsOf(old)
	}
	if other, _ := policies.Get(tx, policyKey(v.Tenant, name)); other.isPattern() && next.backsUp() {
		return nil, errs.New(errs.Conflict, "", "its backups would end, because the policy of a training run has the name %s", name).WithHint("choose another name")
	}
	warnings = renameWarnings(tx.View, v, &renamed, old, next)
	if _, recorded := histories.Get(tx, familyKey(v.FamilyID())); old.isNone() && !recorded {
		return warnings, nil // the next scan gives it a copy, if a pattern covers it
	}
	if storedFor(tx.View, v).isNone() && policies.Count(tx, "") >= maxPolicies {
		next = policy{}
	}
	h = h.afterUnpreviewedChange(old, next)
	// If the volume returns to a former name, it may have archives there that no retention preview has covered.
	if slices.Contains(h.FormerNames, name) || len(h.FormerNames) == maxFormerNames {
		h.KeptUpTo = max(h.KeptUpTo, h.Checked)
	}
	if !slices.Contains(h.FormerNames, v.Name) && len(h.FormerNames) < maxFormerNames {
		h.FormerNames = append(h.FormerNames, v.Name)
	}
	if !storedFor(tx.View, v).isNone() {
		policies.Delete(tx, policyKey(v.Tenant, v.Name))
	}
	assign(tx, &renamed, next, h)
	return warnings, nil
}

// protectsLike reports whether a policy backs up all that another does, and encrypts it if the other does.
func (p policy) protectsLike(other policy) bool {
	return len(other.coverage().EndedBy(p.coverage())) == 0 && (other.KeyFile == "" || p.KeyFile != "")
}

// renameWarnings says which of the two names is left without backups.
func renameWarnings(view *state.View, v, renamed *state.Volume, old, next policy) (warnings []string) {
	switch {
	case old.From == "" || next.From == old.From:
	case next.From == "" && !next.isNone():
		warnings = append(warnings, "the pattern "+old.From+" no longer covers it, so it keeps those settings as a policy of its own")
	default:
		warnings = append(warnings, "the policy "+old.From+" no longer covers it")
	}
	other, _ := policies.Get(view, policyKey(renamed.Tenant, renamed.Name))
	switch {
	case next.archivesVolume() || next.Every > 0 && !old.archivesVolume():
	case old.backsUp():
	case other.backsUp() || wasBackedUp(view, renamed):
		warnings = append(warnings, renamed.FullName()+" now has no backups; give it a policy with `strake policy set`")
	}
	if old.backsUp() && old.From == "" && !copyFromPatterns(patternsOf(view), v).backsUp() {
		warnings = append(warnings, "its policy has moved to the new name, so a volume that takes the name "+v.FullName()+" has no backups")
	}
	if next.URL != "" && next.Every > 0 {
		warnings = append(warnings, "its next archive uploads all data under the new name; those under the old name stay until you remove them")
	}
	return warnings
}

// wasBackedUp reports whether the renamed volume's new name formerly belonged to a volume with a policy.
func wasBackedUp(view *state.View, renamed *state.Volume) bool {
	for _, p := range policies.All(view, policyKey(renamed.Tenant, "")) {
		if p.backsUp() && slices.Contains(storedHistory(view, p.historyKey()).FormerNames, renamed.Name) {
			return true
		}
	}
	return false
}
