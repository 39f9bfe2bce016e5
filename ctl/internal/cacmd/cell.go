package cacmd

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"log/slog"
	"slices"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/internal/cli"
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
			"  strake ca token --role client --tenant vision --name alice\n  strake ca token --role node --tenant vision,speech",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if _, err := r.parse(); err != nil {
				return err
			}
			return a.withCell(cmd.Context(), func(ctx context.Context, meta *rpc.Meta) error {
				reply, err := pb.NewIssuerClient(meta.Leader()).CreateJoinToken(ctx, &pb.CreateJoinTokenRequest{Roles: r.roles, Name: r.Name,
					Tenants: r.Tenants, Hosts: r.Hosts, LifetimeMs: milliseconds(r.Lifetime), ExpiresInMs: milliseconds(expires)})
				if err != nil {
					return errs.Wrap(err, "create a token")
				}
				a.warnOfUnknownTenants(ctx, meta, r.Tenants)
				return a.Print(map[string]any{"token": reply.GetToken(), "expires": time.Unix(int64(reply.GetExpiresUnix()), 0).UTC()},
					func(w io.Writer) { fmt.Fprintln(w, reply.GetToken()) })
			})
		},
	}
	r.add(c.Flags())
	c.Flags().DurationVar(&expires, "expires", time.Hour, "how long the token can be used, at most 7d")
	return c
}

// warnOfUnknownTenants only warns, because a tenant works without having been created.
func (a *app) warnOfUnknownTenants(ctx context.Context, meta *rpc.Meta, names []string) {
	if len(names) == 0 || slices.Contains(names, identity.AllTenants) {
		return
	}
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second) // the cell may not have formed
	defer cancel()
	for _, name := range names {
		if _, err := pb.NewTenantsClient(meta.Leader()).GetTenant(ctx, &pb.GetTenantRequest{Tenant: name}); errs.KindOf(err) == errs.NotFound {
			a.Infof("warning: there is no tenant %s; check the name, or run: strake tenant create %[1]s", name)
		}
	}
}

// milliseconds returns at least 1, which the cell refuses, because 0 would select a default.
func milliseconds(d time.Duration) uint64 { return uint64(max(d.Milliseconds(), 1)) }

const chunkWarning = "the shards of a revoked chunk server are unavailable until they are rebuilt, or it joins again under a new name"

func (a *app) revokeCommand() *cobra.Command {
	var yes bool
	c := &cobra.Command{
		Use: "revoke ROLE/NAME|KEY-ID", Short: "revoke certificates, permanently", Args: cli.ExactArgs(1),
		Long: `Revoke all certificates with a role and name, or with one key. Servers end the holder's
connections within seconds. A revoked name cannot be used again; a machine whose key was
revoked can join again under its name.

The cell keeps no list of certificates, so it accepts a name that it never issued.
Drain a chunk server first if you can: revoking it makes its shards unavailable.`,
		Example: "  strake ca revoke client/alice --yes",
		RunE: func(cmd *cobra.Command, args []string) error {
			subject := strings.ToLower(strings.TrimSpace(args[0]))
			if cli.HideTokens(subject) != subject {
				return errs.New(errs.InvalidArgument, "revoke", "that is a join token, not ROLE/NAME or a key ID").
					WithHint("to cancel a token, use it up with `strake login --credentials DIR` and delete DIR")
			}
			if strings.HasPrefix(subject, identity.Chunk.String()+"/") {
				a.Infof("warning: %s", chunkWarning)
			}
			if !yes {
				return errs.New(errs.InvalidArgument, "revoke "+subject, "its holders would lose access at once and for good, with any writes that they have not flushed").WithHint("repeat with --yes")
			}
			return a.withCell(cmd.Context(), func(ctx context.Context, meta *rpc.Meta) error {
				if _, err := pb.NewTrustClient(meta.LeaderWithin(callTimeout)).RevokeCertificates(ctx, &pb.RevokeCertificatesRequest{Subject: subject}); err != nil {
					return errs.Wrap(err, "revoke %s", subject)
				}
				a.Infof("check the spelling: the cell cannot tell whether such a certificate exists")
				return a.Print(map[string]any{"revoked": subject}, func(w io.Writer) { fmt.Fprintf(w, "revoked %s\n", subject) })
			})
		},
	}
	c.Flags().BoolVar(&yes, "yes", false, "confirm that the holders lose access")
	return c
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

func (a *app) rotateCommand() *cobra.Command {
	var finish, yes bool
	c := &cobra.Command{
		Use: "rotate [--finish]", Short: "replace the cell's CA without downtime", Args: cli.ExactArgs(0),
		Long: `Create a new CA. The cell trusts both, and every running server and client gets a new
certificate within a minute. Other users get theirs with their next command.

--finish stops trusting the previous CA. It refuses while a server is down or has not renewed.
Both steps can be repeated.`,
		Example: "  strake ca rotate\n  strake ca rotate --finish --yes",
		RunE: func(cmd *cobra.Command, _ []string) error {
			if finish && !yes {
				return errs.New(errs.InvalidArgument, "finish the rotation", "clients that have not connected since it began would lose access, and need a new token").WithHint("repeat with --yes")
			}
			return errs.Wrap(a.rotate(cmd.Context(), finish), "rotate the CA")
		},
	}
	c.Flags().BoolVar(&finish, "finish", false, "stop trusting the previous CA")
	c.Flags().BoolVar(&yes, "yes", false, "confirm that certificates of the previous CA stop working")
	return c
}

func (a *app) rotate(ctx context.Context, finish bool) error {
	var wasRotating bool
	rotate := func(ctx context.Context, meta *rpc.Meta) error {
		before, err := pb.NewTrustClient(meta.Leader()).GetTrust(ctx, &pb.GetTrustRequest{})
		if err != nil {
			return err
		}
		// Even if the leader has finished, the call is needed for servers that an earlier one missed.
		wasRotating = !bytes.Equal(before.GetCas(), before.GetSigner())
		_, err = pb.NewTrustClient(meta.LeaderWithin(callTimeout)).RotateCA(ctx, &pb.RotateCARequest{Finish: finish})
		return err
	}
	renewOwn := func(ctx context.Context, meta *rpc.Meta) error {
		if own := meta.Pool().Policy().Credentials; own != nil {
			(&trust.Keeper{Credentials: own, Leader: meta.Leader(), Log: slog.New(slog.DiscardHandler)}).Refresh(ctx)
		}
		return nil // the cell refuses to finish for a caller that has not renewed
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
			fmt.Fprintln(w, "the cell trusts both CAs; when all clients have renewed: strake ca rotate --finish")
		}
	})
}
