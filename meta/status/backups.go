package status

import "strake/meta/state"

// Policies is the controller of the backup policies.
type Policies interface {
	// Health reports the policies that make no backups, and describes those that have a lesser problem.
	Health(view *state.View, failing func(tenant, volume, cause string)) (warnings []string)
	// BlockedRoutes describes the chunk servers that cannot reach a store which others reach.
	BlockedRoutes(view *state.View) []string
}

// Standbys is the service of the standbys.
type Standbys interface {
	// Warnings describes the standbys that fail or are behind.
	Warnings(view *state.View) []string
}

func (rp *Reporter) checkBackups(view *state.View, c *conditions) {
	if rp.Standbys != nil {
		for _, text := range rp.Standbys.Warnings(view) {
			c.warning(kindStandbyBehind, "%s\nsee the lag of each replica: strake standby ls", text)
		}
	}
	if rp.Policies == nil {
		return
	}
	for _, text := range rp.Policies.BlockedRoutes(view) {
		c.warning(kindStoreUnreachable, "%s\ncheck that server's firewall, DNS and network route to the store", text)
	}
	const hint = "\nsee the policies and their newest archives: strake policy ls"
	warnings := rp.Policies.Health(view, func(tenant, volume, cause string) {
		text := "the backup policy of " + volume + " is failing"
		c.problems = append(c.problems, condition{kind: kindBackupFailing, text: text + ": " + cause + hint,
			tenant: tenant, tenantText: text + "\nask an administrator"}) // the cause may name the store and its keys
	})
	for _, text := range warnings {
		c.warning(kindPolicyIncomplete, "%s"+hint, text)
	}
}
