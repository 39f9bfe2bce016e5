package cacmd

import (
	"context"
	"fmt"
	"io"
	"regexp"
	"slices"
	"strings"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const chunkWarning = "the shards of a revoked chunk server are unavailable until they are rebuilt, or it joins again under a new name"

var shortID = regexp.MustCompile(fmt.Sprintf(`^[0-9a-f]{%d}$`, ca.TokenIDLen))

func (a *app) revokeCommand() *cobra.Command {
	var yes, all bool
	var tenant string
	c := &cobra.Command{
		Use: "revoke ROLE/NAME|KEY-ID|TOKEN", Short: "revoke certificates, permanently, or cancel a token", Args: cli.ExactArgs(1),
		Long: `Revoke all certificates with a role and name, or with one key. Servers end the holder's
connections within seconds. A revoked name cannot be used again; a machine whose key was
revoked can join again under its name. The certificates that an administrator's tokens have
given out stay valid, and the command lists them.

An ID from strake access ls names a key or an unused token. A token is canceled without --yes.

If users of several tenants have the name, give --tenant or --all-tenants. The cell accepts a
name that it has never seen. Drain a chunk server first if you can: revoking it makes its
shards unavailable.`,
		Example: "  strake ca revoke client/alice --yes\n  strake ca revoke client/ci --tenant vision --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			if cli.HideTokens(args[0]) != args[0] {
				token, err := ca.ParseToken(args[0])
				if err != nil {
					return err
				}
				args[0] = token.ID()
			}
			if id := strings.ToLower(strings.TrimSpace(args[0])); shortID.MatchString(id) {
				var err error
				args[0], err = a.revokeByID(cmd.Context(), id)
				if args[0] == "" {
					return err
				}
			}
			subject, err := identity.ParseSubject(args[0])
			if err != nil {
				return errs.Wrap(err, "revoke %s", args[0])
			}
			if cmd.Flags().Changed("tenant") {
				if subject, err = identity.ParseSubject(subject + "/" + strings.TrimSpace(tenant)); err != nil {
					return cli.Usagef("--tenant takes the name of one tenant, and goes with client/NAME")
				}
			}
			return a.withCell(cmd.Context(), func(ctx context.Context, meta *rpc.Meta) error {
				return errs.Wrap(a.revoke(ctx, meta, subject, all, yes), "revoke %s", subject)
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm that the holders lose access")
	c.Flags().StringVar(&tenant, "tenant", "", "revoke client/NAME only in this tenant")
	c.Flags().BoolVar(&all, "all-tenants", false, "revoke client/NAME even if several tenants have such a user")
	c.MarkFlagsMutuallyExclusive("tenant", "all-tenants")
	return c
}

func (a *app) revoke(ctx context.Context, meta *rpc.Meta, subject string, all, yes bool) error {
	parts, whose := strings.Split(subject, "/"), "its holders"
	tenants, keys, err := holdersOf(ctx, meta, strings.Join(parts[:min(2, len(parts))], "/"))
	known := len(keys) > 0
	switch {
	case err != nil:
		return err
	case parts[0] == identity.Chunk.String():
		a.Warnf("%s", chunkWarning)
	case parts[0] != identity.Client.String():
	case len(parts) == 3:
		known = slices.Contains(tenants, parts[2])
	case len(tenants) > 1 && !all:
		return errs.New(errs.Conflict, "", "users of several tenants have this name: %s", strings.Join(tenants, ", ")).
			WithHint("choose one with --tenant, or give --all-tenants")
	default:
		whose = "its holders in every tenant"
	}
	if len(keys) > 1 && len(parts) == 2 {
		a.Warnf("%d keys have this name, and revoking it ends all of them: %s\n  to revoke only one, give its ID; `strake access ls` shows when each was last used", len(keys), strings.Join(keys, ", "))
	}
	if !yes {
		return errs.New(errs.InvalidArgument, "", "%s would lose access at once and for good, with any writes that they have not flushed", whose).WithHint("repeat with --yes")
	}
	if _, err := pb.NewTrustClient(meta.LeaderWithin(callTimeout)).RevokeCertificates(ctx, &pb.RevokeCertificatesRequest{Subject: subject}); err != nil {
		return err
	}
	if !known && !a.listsKey(ctx, subject) {
		a.Infof("check the spelling: the cell cannot tell whether such a certificate exists")
	}
	result, issued := map[string]any{"revoked": subject}, a.issuedWithTokensOf(ctx, subject)
	if len(issued) > 0 {
		result["still_valid"] = issued
	}
	return a.Print(result, func(w io.Writer) {
		fmt.Fprintf(w, "revoked %s\n", subject)
		printStillValid(w, issued)
	})
}

// holdersOf returns the tenants and the keys of the known holders of a ROLE/NAME.
func holdersOf(ctx context.Context, meta *rpc.Meta, name string) (tenants, keys []string, err error) {
	if own := meta.Pool().Policy().Credentials; own == nil || !own.Identity().Is(identity.Admin) {
		return nil, nil, nil // so that the audit log shows the caller's real request as refused, not this lookup
	}
	reply, err := pb.NewTrustClient(meta.Leader()).ListHolders(ctx, &pb.ListHoldersRequest{Name: name})
	for _, h := range reply.GetHolders() {
		tenants, keys = append(tenants, h.GetTenants()...), append(keys, h.GetKeyId())
	}
	slices.Sort(tenants)
	return slices.Compact(tenants), keys, err
}

func (a *app) revokedCommand() *cobra.Command {
	return &cobra.Command{
		Use: "revoked", Short: "list the revoked names and keys", Args: cli.ExactArgs(0), Example: "  strake ca revoked",
		RunE: func(cmd *cobra.Command, _ []string) error {
			return a.withCell(cmd.Context(), func(ctx context.Context, meta *rpc.Meta) error {
				reply, err := pb.NewTrustClient(meta.Leader()).GetTrust(ctx, &pb.GetTrustRequest{})
				if err != nil {
					return errs.Wrap(err, "list the revocations")
				}
				return a.Print(map[string]any{"revoked": cli.OrEmpty(reply.GetRevoked())}, func(w io.Writer) {
					for _, subject := range reply.GetRevoked() {
						fmt.Fprintln(w, subject)
					}
				})
			})
		},
	}
}
