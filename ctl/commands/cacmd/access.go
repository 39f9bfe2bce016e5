package cacmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/layout"
)

func (a *app) accessCommand() *cobra.Command {
	remove := a.revokeCommand()
	remove.Use, remove.Short = strings.Replace(remove.Use, "revoke", "rm", 1), "revoke certificates, or cancel a token; the same as ca revoke"
	remove.Example = strings.ReplaceAll(remove.Example, "ca revoke", "access rm")
	return cli.Group("access", "list who has access, and take it away", a.accessList(), remove)
}

func (a *app) accessList() *cobra.Command {
	var all bool
	c := &cobra.Command{
		Use: "ls", Short: "list the certificates and unused tokens", Args: cli.ExactArgs(0),
		Long: `List the unused tokens, and the certificates that the cell has issued or seen in use. One from
strake ca issue or an outside CA appears with its first use. So do the clients of NBD gateways, and
the users whom an agent maps to a tenant. During a rotation of the CA, the state shows who has not renewed.

It warns of certificates that still work although the creator of their token has been revoked.`,
		Example: "  strake access ls\n  strake access ls --tenant vision --all",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.Access(ctx)
				if err != nil {
					return err
				}
				orphans := issuedThrough(list, func(creator string) bool {
					return slices.ContainsFunc(list, func(one client.Access) bool { return one.Name == creator && one.State == "revoked" })
				})
				list = slices.DeleteFunc(list, func(one client.Access) bool { return !all && !one.Works() })
				return a.Print(map[string]any{"access": cli.OrEmpty(list)}, func(w io.Writer) {
					accessTable(w, list)
					printStillValid(w, orphans)
				})
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "also list certificates that are revoked, have expired or have ended")
	return c
}

func accessTable(w io.Writer, list []client.Access) {
	if len(list) == 0 {
		fmt.Fprintln(w, "no certificates or tokens; create one: strake ca token --role client --tenant TENANT --name NAME")
		return
	}
	var rows [][]string
	behind := 0
	for _, one := range list {
		role, name, _ := strings.Cut(one.Name, "/")
		if one.ReadOnly {
			role += " (read-only)"
		}
		if one.State == "not-renewed" {
			behind++
		}
		rows = append(rows, []string{name, role, cmp.Or(strings.Join(one.Tenants, ","), "-"), one.Kind, one.State, cli.TimeText(one.Expires, "-"),
			cli.TimeText(one.Until, "-"), cli.TimeText(one.LastUsed, "-"), cmp.Or(one.Creator, "-"), one.ID[:ca.TokenIDLen]})
	}
	cli.Table(w, []string{"NAME", "ROLE", "TENANTS", "KIND", "STATE", "EXPIRES", "ENDS", "LAST USED", "FROM", "ID"}, rows)
	if behind > 0 {
		cli.PrintWarnings(w, []string{layout.CountText(behind, "certificate is", "certificates are") + " not from the new CA yet, and would stop working with: strake ca rotate --finish"})
	}
}

// issuedThrough returns the valid certificates whose token was created by a name that isCreator accepts.
func issuedThrough(list []client.Access, isCreator func(name string) bool) []client.Access {
	return slices.DeleteFunc(slices.Clone(list), func(one client.Access) bool {
		return one.Kind == "token" || !one.Works() || one.Creator == "" || !isCreator(one.Creator)
	})
}

// printStillValid warns of the valid certificates that were issued with a revoked administrator's tokens.
func printStillValid(w io.Writer, list []client.Access) {
	var names []string
	for _, one := range list {
		names = append(names, fmt.Sprintf("%s (ID %s, from %s)", one.Name, one.ID[:ca.TokenIDLen], one.Creator))
	}
	if len(names) > 0 {
		cli.PrintWarnings(w, []string{"these certificates still work, although the creator of their token is revoked: " + strings.Join(names, ", ") +
			"; revoke those that you do not trust with: strake access rm ID --yes"})
	}
}

// issuedWithTokensOf returns the certificates that were issued with tokens created by subject. subject is the
// ROLE/NAME or the key ID that is being revoked.
func (a *app) issuedWithTokensOf(ctx context.Context, subject string) (list []client.Access) {
	if role, _, isName := strings.Cut(subject, "/"); isName && role != identity.Admin.String() {
		return nil // only administrators make tokens
	}
	_ = a.WithCell(ctx, func(ctx context.Context, cell *client.Cell) error { // a failed listing must not fail the revocation
		all, err := cell.Access(ctx)
		if i := slices.IndexFunc(all, func(one client.Access) bool { return one.ID == subject }); i >= 0 {
			subject = all[i].Name
		}
		list = issuedThrough(all, func(creator string) bool { return creator == subject })
		return err
	})
	return list
}

// revokeByID returns the ID of the key that begins with id. If there is no such key, it cancels the token
// with that ID.
func (a *app) revokeByID(ctx context.Context, id string) (keyID string, err error) {
	err = a.WithCell(ctx, func(ctx context.Context, cell *client.Cell) error {
		list, err := cell.Access(ctx)
		if err != nil {
			return err
		}
		if i := slices.IndexFunc(list, func(one client.Access) bool { return one.Kind != "token" && strings.HasPrefix(one.ID, id) }); i >= 0 {
			keyID = list[i].ID
			return nil
		}
		if err := cell.CancelToken(ctx, id); errs.KindOf(err) == errs.NotFound {
			return errs.New(errs.NotFound, "revoke "+id, "no certificate or unused token has this ID").WithHint("`strake access ls` lists them")
		} else if err != nil {
			return err
		}
		return a.Print(map[string]any{"canceled": id}, func(w io.Writer) { fmt.Fprintf(w, "canceled token %s\n", id) })
	})
	return keyID, err
}

// listsKey reports whether the cell is known to have a certificate with this key ID.
func (a *app) listsKey(ctx context.Context, id string) (listed bool) {
	err := a.WithCell(ctx, func(ctx context.Context, cell *client.Cell) error {
		list, err := cell.Access(ctx)
		listed = slices.ContainsFunc(list, func(one client.Access) bool { return one.ID == id })
		return err
	})
	return listed && err == nil
}
