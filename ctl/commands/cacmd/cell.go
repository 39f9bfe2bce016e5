package cacmd

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/proto/pb"
	"strake/proto/rpc"
	"strake/proto/trust"
)

func (a *app) tokenCommand() *cobra.Command {
	var r requestFlags
	var expires time.Duration
	c := &cobra.Command{
		Use: "token --role ROLE[,ROLE...]", Short: "create a single-use token for a machine or user to join with", Args: cli.ExactArgs(0),
		Long: `Print a token for strake server join or strake login. It works once, and holds the cell's
addresses and the fingerprint of its CA. Without --name, a machine joins under its host name.

Before the cell has formed, the first metadata server creates tokens alone, so that the others
can join. It forgets those if it restarts.`,
		Example: "  strake ca token --role chunk | ssh host7 strake server join\n" +
			"  strake ca token --role client --tenant vision --name alice\n  strake ca token --role node --tenant vision,speech\n" +
			"  strake ca token --role admin --name auditor --read-only --until 30d",
		RunE: func(cmd *cobra.Command, _ []string) error {
			roles, err := r.parse(a)
			if err != nil {
				return err
			}
			return a.withCell(cmd.Context(), func(ctx context.Context, meta *rpc.Meta) error {
				if err := a.checkNames(ctx, meta, roles, r.Identity); err != nil {
					return errs.Wrap(err, "create a token")
				}
				reply, err := pb.NewIssuerClient(meta.Leader()).CreateJoinToken(ctx, &pb.CreateJoinTokenRequest{Roles: r.roles, Name: r.Name,
					Tenants: r.Tenants, Hosts: r.Hosts, LifetimeMs: milliseconds(r.Lifetime), ExpiresInMs: milliseconds(expires),
					ReadOnly: r.ReadOnly, UntilUnix: r.UntilUnix()})
				if err != nil {
					return errs.Wrap(err, "create a token")
				}
				return a.Print(map[string]any{"token": reply.GetToken(), "expires": time.Unix(int64(reply.GetExpiresUnix()), 0).UTC()},
					func(w io.Writer) { fmt.Fprintln(w, reply.GetToken()) })
			})
		},
	}
	r.add(c.Flags())
	c.Flags().DurationVar(&expires, "expires", time.Hour, "how long the token can be used, at most 7d")
	return c
}

// checkNames looks for misspelled tenants, and for a user's name that another tenant has too.
func (a *app) checkNames(ctx context.Context, meta *rpc.Meta, roles identity.Role, id identity.Identity) error {
	own := meta.Pool().Policy().Credentials
	if own == nil || !own.Identity().Is(identity.Admin) || len(id.Tenants) == 0 || slices.Contains(id.Tenants, identity.AllTenants) {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	reply, err := pb.NewTenantsClient(meta.Leader()).ListTenants(ctx, &pb.ListTenantsRequest{})
	if err != nil {
		return nil // the cell may not have formed yet
	}
	id.Role = identity.Client
	if roles&id.Role != 0 && id.Name != "" {
		tenants, _, _ := holdersOf(ctx, meta, id.String()) // the result is only needed for a warning
		if others := slices.DeleteFunc(tenants, id.ActsFor); len(others) > 0 {
			a.Warnf("%s is also a user of %s; to revoke only this one, add --tenant %s", id, strings.Join(others, ", "), id.Tenants[0])
		}
	}
	var existing []string
	for _, t := range reply.GetTenants() {
		existing = append(existing, t.GetName())
	}
	return cli.CheckTenants(id.Tenants, existing)
}

// milliseconds converts d, and returns at least 1. The cell refuses 1 ms as too short, whereas 0 would
// select a default.
func milliseconds(d time.Duration) uint64 { return uint64(max(d.Milliseconds(), 1)) }

func (a *app) rotateCommand() *cobra.Command {
	var finish, force, yes bool
	c := &cobra.Command{
		Use: "rotate [--finish]", Short: "replace the cell's CA without downtime", Args: cli.ExactArgs(0),
		Long: `Create a new CA. The cell trusts both, and every running server and client gets a new
certificate within a minute. Other users get theirs with their next command.

--finish stops trusting the previous CA. It refuses while a server is down or has not renewed,
and while a connected client has not. Both steps can be repeated.`,
		Example: "  strake ca rotate\n  strake ca rotate --finish --yes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if force && !finish {
				return cli.Usagef("--force needs --finish")
			}
			if finish && !yes {
				return errs.New(errs.InvalidArgument, "finish the rotation", "clients that have not renewed since it began would lose access, and need a new token").WithHint("repeat with --yes")
			}
			return errs.Wrap(a.rotate(cmd.Context(), finish, force), "rotate the CA")
		},
	}
	c.Flags().BoolVar(&finish, "finish", false, "stop trusting the previous CA")
	c.Flags().BoolVar(&force, "force", false, "finish even if that cuts off connected clients")
	c.Flags().BoolVar(&yes, "yes", false, "confirm that certificates of the previous CA stop working")
	return c
}

func (a *app) rotate(ctx context.Context, finish, force bool) error {
	var wasRotating bool
	rotate := func(ctx context.Context, meta *rpc.Meta) error {
		before, err := pb.NewTrustClient(meta.Leader()).GetTrust(ctx, &pb.GetTrustRequest{})
		if err != nil {
			return err
		}
		// Even if the leader has finished the rotation, RotateCA must be called for any servers that an
		// earlier call missed.
		cas, _ := identity.ParseCertificates(before.GetCas()) // empty if the cell uses an external CA
		wasRotating = len(cas) > 1 && slices.ContainsFunc(cas[1:], identity.BuiltIn)
		_, err = pb.NewTrustClient(meta.LeaderWithin(callTimeout)).RotateCA(ctx, &pb.RotateCARequest{Finish: finish, Force: force})
		return err
	}
	renewOwn := func(ctx context.Context, meta *rpc.Meta) error {
		if own := meta.Pool().Policy().Credentials; own != nil {
			(&trust.Keeper{Credentials: own, Leader: meta.Leader(), Log: slog.New(slog.DiscardHandler)}).Refresh(ctx)
		}
		return nil // if the renewal failed, the cell refuses to finish the rotation
	}
	for _, step := range []func(context.Context, *rpc.Meta) error{renewOwn, rotate, renewOwn} {
		if err := a.withCell(ctx, step); err != nil {
			return err
		}
	}
	return a.Print(map[string]any{"rotating": !finish}, func(w io.Writer) {
		switch {
		case finish && wasRotating:
			fmt.Fprintln(w, "the cell trusts only the new CA")
		case finish:
			fmt.Fprintln(w, "no rotation is in progress; the cell keeps its CA")
		default:
			fmt.Fprintln(w, "the cell trusts both CAs; `strake access ls` shows who has not renewed; when all have: strake ca rotate --finish")
		}
	})
}
