package volumecmd

import (
	"cmp"
	"context"
	"fmt"
	"io"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"strake/client"
	"strake/client/admin"
	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/layout"
)

func (a *app) tagShare() *cobra.Command {
	var all, yes bool
	c := &cobra.Command{
		Use: "share VOLUME@NAME [TENANT...]", Short: "let other tenants read and clone a tag", Args: someArgs,
		Long: `Let other tenants read and clone a tag. They name it with its owner: TENANT/VOLUME@NAME.

Sharing copies nothing. If the tag's segments still hold data that was overwritten or removed before
the tag was created, a modified client could read that too, and the command needs --yes.

In a cell with TLS, a recipient must exist already. If you are confined to a tenant, the cell does
not tell you which others exist, and a share with a misspelled name has no effect.`,
		Example: "  strake tag share imagenet@v3 speech robotics\n  strake tag share imagenet@v3 --all",
		RunE: func(cmd *cobra.Command, args []string) error {
			if all == (len(args) > 1) {
				return cli.Usagef("name the tenants, or give --all")
			}
			if all {
				args = append(args, admin.AllTenants)
			}
			return a.changeShare(cmd.Context(), "share tag", args, func(cell *client.Cell, ctx context.Context, tag string, with ...string) (client.SharedTag, error) {
				if err := checkRecipients(ctx, cell, with); err != nil {
					return client.SharedTag{}, errs.Wrap(err, "share tag %s", tag)
				}
				if yes {
					return cell.ShareTagWithHistory(ctx, tag, with...)
				}
				return cell.ShareTag(ctx, tag, with...)
			})
		},
	}
	c.Flags().BoolVar(&all, "all", false, "share it with every tenant, including future ones")
	c.Flags().BoolVar(&yes, "yes", false, "share it without checking for data from before the tag")
	return c
}

// checkRecipients looks for misspelled tenants, if the caller may list tenants.
func checkRecipients(ctx context.Context, cell *client.Cell, with []string) error {
	if slices.Contains(with, admin.AllTenants) || cell.Tenant() != "" {
		return nil
	}
	tenants, err := cell.Tenants(ctx)
	if err != nil {
		return err
	}
	var existing []string
	for _, t := range tenants {
		existing = append(existing, t.Name)
	}
	return cli.CheckTenants(with, existing)
}

func (a *app) tagUnshare() *cobra.Command {
	return &cobra.Command{
		Use: "unshare VOLUME@NAME [TENANT...]", Short: "stop sharing a tag with some tenants, or with all", Args: someArgs,
		Long:    "Stop sharing a tag with the given tenants, or with all. Their clones and open handles keep working.",
		Example: "  strake tag unshare imagenet@v3 robotics\n  strake tag unshare imagenet@v3",
		RunE: func(cmd *cobra.Command, args []string) error {
			return a.changeShare(cmd.Context(), "unshare tag", args, (*client.Cell).UnshareTag)
		},
	}
}

func (a *app) changeShare(ctx context.Context, op string, args []string, change func(*client.Cell, context.Context, string, ...string) (client.SharedTag, error)) error {
	return a.withSnapshots(ctx, op, args[:1], func(ctx context.Context, cell *client.Cell) error {
		s, err := change(cell, ctx, args[0], strings.Fields(strings.ReplaceAll(strings.Join(args[1:], " "), ",", " "))...)
		if err != nil {
			return err
		}
		return a.Print(s, func(w io.Writer) { fmt.Fprintf(w, "%s is shared with %s\n", s.Tag.Name, recipientsText(s)) })
	})
}

func (a *app) tagShares() *cobra.Command {
	return &cobra.Command{
		Use: "shares", Short: "list the tags that you share, and those shared with you", Args: cli.ExactArgs(0), Example: "  strake tag shares",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.WithCell(cmd.Context(), func(ctx context.Context, cell *client.Cell) error {
				list, err := cell.SharedTags(ctx)
				if err != nil {
					return err
				}
				return a.Print(map[string]any{"shares": cli.OrEmpty(list)}, func(w io.Writer) {
					var rows [][]string
					for _, s := range list {
						rows = append(rows, []string{s.Tag.Name, layout.SizeText(uint64(s.Tag.Size)), recipientsText(s)})
					}
					cli.Table(w, []string{"TAG", "SIZE", "SHARED WITH"}, rows)
				})
			})
		},
	}
}

func recipientsText(s client.SharedTag) string {
	if slices.Contains(s.With, admin.AllTenants) {
		return "all tenants"
	}
	return cmp.Or(strings.Join(s.With, ", "), "no other tenant")
}
