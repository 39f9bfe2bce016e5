package cli

import (
	"cmp"
	"strings"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/layout"
)

// Tenant returns the tenant that applies to a name without a TENANT/ prefix. It needs no cell.
func (a *App) Tenant() string { return cmp.Or(a.ConfinedTo(), layout.DefaultTenant) }

// ConfinedTo returns the tenant that the cell will confine this command to: the tenant from --tenant,
// STRAKE_TENANT, the configuration file or the certificate. It is empty if none of these names a tenant.
func (a *App) ConfinedTo() string {
	if a.Config.Tenant != "" {
		return a.Config.Tenant
	}
	own, _ := identity.Find(a.Config.Credentials, identity.ClientRoles()...) // dialling reports the error
	own = cmp.Or(own, a.FromAgent())
	if own == nil || own.Identity().ActsForAll() || len(own.Identity().Tenants) == 0 {
		return ""
	}
	return own.Identity().Tenants[0]
}

// TenantFlagGiven reports whether the command line has the global flag --tenant.
func (a *App) TenantFlagGiven() bool { return a.Config.from["tenant"] == "--tenant" }

// FullName returns TENANT/NAME[@SNAPSHOT]. It passes an invalid name through, for the code that uses the
// name to reject.
func (a *App) FullName(name string) string {
	if _, err := layout.ParseVolumeName(name); err != nil || strings.Contains(name, "/") {
		return name
	}
	return a.Tenant() + "/" + name
}

// NameIn returns a name as listings of a connected cell show it: with its tenant, unless that is default.
func NameIn(cell *client.Cell, name string) string {
	if n, err := layout.ParseVolumeNameIn(cell.Tenant(), name); err == nil {
		return n.In(cell.Tenant())
	}
	return name
}

// NameForAgent is FullName if a setting names the tenant. Otherwise it returns name unchanged, and the
// agent picks the tenant from the calling user.
func (a *App) NameForAgent(name string) string {
	if a.Config.Tenant == "" {
		return name
	}
	return a.FullName(name)
}

// AsAdministrator is FullName for a call that the cell refuses to confined callers. It clears the
// configured tenant, so from then on only the certificate confines the command.
func (a *App) AsAdministrator(name string) string {
	name, a.Config.Tenant = a.FullName(name), ""
	return name
}

// checkTenantFlag refuses an invalid --tenant. An empty one, as from an unset shell variable,
// would select the tenant "default".
func (a *App) checkTenantFlag() error {
	if err := layout.CheckName("tenant", a.Config.Tenant); err != nil && a.TenantFlagGiven() {
		return usageError{errs.New(errs.InvalidArgument, "--tenant", "%v", err).WithHint("`strake tenant ls` lists the tenants")}
	}
	return nil
}
