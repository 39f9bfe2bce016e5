package cacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"
	"github.com/spf13/pflag"

	"strake/client/admin"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/layout"
	"strake/proto/rpc"
)

// callTimeout bounds a call to the cell, with its retries.
const callTimeout = 15 * time.Second

type app struct{ *cli.App }

// Commands returns the top-level commands of this package.
func Commands(shared *cli.App) []*cobra.Command {
	a := &app{shared}
	return []*cobra.Command{
		cli.Group("ca", "create, renew and revoke certificates",
			a.initCommand(), a.issueCommand(), a.renewCommand(), a.showCommand(), a.tokenCommand(), a.revokeCommand(), a.revokedCommand(), a.rotateCommand()),
		a.loginCommand(), a.accessCommand(),
	}
}

// root returns the directory that holds this user's credentials, one subdirectory per role.
func (a *app) root() string { return cmp.Or(a.Config.Credentials, identity.OwnDir()) }

// withCell runs f on the cell without a session, which would need a quorum.
func (a *app) withCell(ctx context.Context, f func(context.Context, *rpc.Meta) error) error {
	policy, err := a.ClientPolicy()
	if err != nil {
		return err
	}
	meta, err := rpc.NewMeta(a.Config.Cell, policy)
	if err != nil {
		return err
	}
	defer meta.Close()
	ctx, cancel := context.WithTimeout(ctx, callTimeout)
	defer cancel()
	return f(ctx, meta)
}

// hostName returns this machine's name in a form that a certificate accepts.
func hostName() string {
	name, _ := os.Hostname() // an empty name is refused later
	name = strings.ToLower(name)
	if len(name) > layout.MaxName {
		name, _, _ = strings.Cut(name, ".")
	}
	return name
}

// requestFlags describe certificates.
type requestFlags struct {
	roles []string
	until cli.Moment
	ca.Request
}

func (r *requestFlags) add(f *pflag.FlagSet) {
	f.StringSliceVar(&r.roles, "role", nil, "meta, chunk, admin, client, node or monitor")
	f.StringVar(&r.Name, "name", "", "name of the machine or person, for the audit log and for revocation")
	f.StringSliceVar(&r.Tenants, "tenant", nil, "a client's tenant, or a node's tenants; "+identity.AllTenants+" lets a node act for all")
	f.StringSliceVar(&r.Hosts, "host", nil, "names and addresses that a server's certificate is valid for (default: any)")
	f.DurationVar(&r.Lifetime, "valid", ca.DefaultLifetime, "lifetime of the certificate and of its renewals")
	f.BoolVar(&r.ReadOnly, "read-only", false, "allow only what changes nothing")
	r.until = cli.Moment{Ahead: true, End: true}
	f.Var(&r.until, "until", "end the access after this date, at this time, or after a duration such as 30d, 3mo or 1y, whatever is renewed")
	_ = cobra.MarkFlagRequired(f, "role")
}

func (r *requestFlags) parse(a *app) (identity.Role, error) {
	if doubt := r.until.Doubt(); doubt != "" {
		a.Warnf("--until %s", doubt)
	}
	r.Name, r.Until = strings.ToLower(strings.TrimSpace(r.Name)), r.until.Truncate(time.Second).UTC()
	if r.Ended(time.Now()) {
		return 0, cli.Usagef("--until %s is in the past", &r.until)
	}
	for _, list := range [][]string{r.Tenants, r.Hosts} {
		for i := range list {
			list[i] = strings.TrimSpace(list[i])
		}
	}
	roles, err := identity.ParseRoles(r.roles)
	if roles&(identity.Client|identity.Node) != 0 && len(r.Tenants) == 0 {
		return 0, errs.New(errs.InvalidArgument, "", "a client has exactly one tenant, and a node at least one").WithHint("add --tenant NAME; `strake tenant ls` lists them")
	}
	return roles, cli.InvalidAsUsage(err)
}

// summary describes the credentials in one directory.
type summary struct {
	Dir      string    `json:"dir"`
	Identity string    `json:"identity"`
	URI      string    `json:"uri"`
	Tenants  []string  `json:"tenants"`
	KeyID    string    `json:"key_id"`
	Expires  time.Time `json:"expires"`
	HasCAKey bool      `json:"has_ca_key"`
	ReadOnly bool      `json:"read_only,omitempty"`
	Until    time.Time `json:"until,omitzero"`
}

func summarize(c *identity.Credentials) summary {
	id := c.Identity()
	return summary{c.Dir(), id.String(), id.URI().String(), cli.OrEmpty(id.Tenants), identity.KeyID(c.Leaf()), c.Leaf().NotAfter, hasCA(c.Dir()), id.ReadOnly, id.Until}
}

// printCredentials describes the credentials in some directories.
func (a *app) printCredentials(dirs ...string) error {
	var list []summary
	for _, dir := range dirs {
		c, err := identity.Load(dir)
		if err != nil {
			return err
		}
		if err := c.Ignored(); err != nil {
			a.Warnf("%v", err)
		}
		list = append(list, summarize(c))
	}
	return a.Print(map[string]any{"credentials": list}, func(w io.Writer) {
		for _, s := range list {
			fmt.Fprintf(w, "%s in %s\n  expires  %s\n  key ID   %s\n", s.Identity, s.Dir, s.Expires.Format(time.RFC3339), s.KeyID)
			if len(s.Tenants) > 0 {
				fmt.Fprintf(w, "  tenants  %s\n", strings.Join(s.Tenants, ", "))
			}
			if s.ReadOnly {
				fmt.Fprintln(w, "  access   read-only")
			}
			if !s.Until.IsZero() {
				fmt.Fprintf(w, "  ends     %s\n", s.Until.Format(time.RFC3339))
			}
		}
	})
}

func hasCA(dir string) bool {
	_, err := os.Stat(filepath.Join(dir, ca.File))
	return err == nil
}

// PrintRetired prints that a server was removed, and which of its keys were revoked.
func PrintRetired(a *cli.App, server any, text string, r admin.Retired) error {
	return a.Print(map[string]any{"removed": server, "revoked": cli.OrEmpty(r.Revoked), "warnings": cli.OrEmpty(r.Warnings)}, func(w io.Writer) {
		fmt.Fprintln(w, text)
		for _, key := range r.Revoked {
			fmt.Fprintf(w, "revoked its key %s\n", key)
		}
		cli.PrintWarnings(w, r.Warnings)
	})
}
