package exportcmd

import (
	"cmp"
	"slices"
	"strings"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/node/export/attach"
)

// exportNames checks volume names and returns them without repeats. It keeps a default tenant
// that is spelled out, because to other tenants the short name means their own volume.
func exportNames(args []string) (names []string, err error) {
	for _, arg := range args {
		n, err := layout.ParseVolumeName(arg)
		if err != nil {
			return nil, errs.As(err, errs.InvalidArgument, "open %s", arg)
		}
		name := n.String()
		if full := layout.DefaultTenant + "/" + name; strings.HasSuffix("/"+strings.TrimSpace(arg), "/"+full) {
			name = full
		}
		if !slices.Contains(names, name) {
			names = append(names, name)
		}
	}
	return names, nil
}

// shortNames drops the default tenant from names if it is the caller's tenant, and then removes duplicates.
func shortNames(cell *client.Cell, names []string) (short []string) {
	for _, name := range names {
		if own := cell.Tenant(); own == "" || own == layout.DefaultTenant {
			name = strings.TrimPrefix(name, layout.DefaultTenant+"/")
		}
		if !slices.Contains(short, name) {
			short = append(short, name)
		}
	}
	return short
}

// findAttachment looks up an attachment. It prefers the chosen tenant's volume to another tenant's volume
// that was attached under the same name.
func (a *app) findAttachment(name string) (attach.Attachment, error) {
	if a.Config.Tenant != "" && !strings.Contains(name, "/") {
		if own, err := attach.Local(nil).Find(a.Config.Tenant + "/" + name); err == nil {
			return own, nil
		}
	}
	return attach.Local(nil).Find(name)
}

// detachTarget returns what to detach for a name. It refuses a name without a tenant if the volume attached
// under that name does not belong to the chosen tenant.
func (a *app) detachTarget(name string) (string, error) {
	if a.Config.Tenant == "" || strings.Contains(name, "/") {
		return name, nil
	}
	own := a.Config.Tenant + "/" + name
	switch at, err := attach.Local(nil).Find(name); {
	case err != nil:
		return own, nil
	case at.FullName != "" && at.FullName != own:
		return "", errs.New(errs.Conflict, "detach "+name, "on this machine, %s is a volume of another tenant than %s", at.Link, a.Config.Tenant).
			WithHint("name the tenant: %s or %s", own, at.FullName)
	}
	return name, nil
}

// listedName returns an attachment's name with its tenant, unless the tenant is "default".
func listedName(at attach.Attachment) string {
	return strings.TrimPrefix(cmp.Or(at.FullName, at.Name), layout.DefaultTenant+"/")
}
