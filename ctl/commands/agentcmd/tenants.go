package agentcmd

import (
	"errors"

	"github.com/spf13/cobra"

	"strake/node/agent"
)

// Tenants returns the map from users to tenants that the configuration gives this machine's
// agent, whether or not one runs here. root is the running program's command tree.
func Tenants(root *cobra.Command) ([]agent.TenantUsers, error) {
	serve, _, err := root.Find([]string{"agent", "serve"})
	if err != nil {
		return nil, err
	}
	users, usersErr := serve.Flags().GetStringSlice("map-user")
	groups, groupsErr := serve.Flags().GetStringSlice("map-group")
	if err := errors.Join(usersErr, groupsErr); err != nil {
		return nil, err
	}
	return serveOptions{tenantUsers: users, tenantGroups: groups}.tenants()
}
