package status

import "strake/meta/state"

// Policies is the controller of the backup policies.
type Policies interface {
	// Health describes the policies that make no backups, and those that have a lesser problem.
	Health(*state.View) (failing, warnings []string)
}

func (rp *Reporter) checkBackups(view *state.View, c *conditions) {
	if rp.Policies == nil {
		return
	}
	const hint = "\nsee the policies and their newest archives: strake policy ls"
	failing, warnings := rp.Policies.Health(view)
	for _, text := range failing {
		c.problem(kindBackupFailing, "%s"+hint, text)
	}
	for _, text := range warnings {
		c.warning(kindPolicyIncomplete, "%s"+hint, text)
	}
}
