package cacmd

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"log/slog"
	"path/filepath"
	"strings"
	"time"

	"github.com/spf13/cobra"

	"strake/ctl/cli"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
	"strake/proto/trust"
)

// revocationCheckTimeout is short, because a renewal with the CA's key needs no cell.
const revocationCheckTimeout = 2 * time.Second

const caFlagHelp = "directory with the CA's key (default: this machine's metadata server's)"

func (a *app) initCommand() *cobra.Command {
	var r ca.Request
	c := &cobra.Command{
		Use: "init", Short: "create a cell's CA, and credentials for this machine", Args: cli.ExactArgs(0),
		Long: `Create a CA, and credentials for a metadata server, a chunk server and an administrator.
Run it once per cell, on the first metadata server. Other machines and users join with a
token; see strake ca token. Running it again replaces nothing.

The files go into the subdirectories meta, chunk and admin of --credentials, where the
daemons and commands find them.`,
		Example: "  strake ca init\n  strake ca init --credentials ./credentials --domain prod",
		RunE: func(*cobra.Command, []string) error {
			r.Name = cmp.Or(r.Name, hostName())
			return errs.Wrap(a.initialize(r), "create the CA")
		},
	}
	c.Flags().StringVar(&r.Domain, "domain", "strake", "trust domain, which all of the cell's certificates name")
	c.Flags().StringVar(&r.Name, "name", "", "name in the three certificates (default: the host's name)")
	c.Flags().DurationVar(&r.Lifetime, "valid", ca.DefaultLifetime, "lifetime of the three certificates and of their renewals")
	return c
}

func (a *app) initialize(r ca.Request) error {
	authority, err := a.authority("")
	if errors.Is(err, errs.NotFound) {
		if others, _ := a.existing(nil); len(others) > 0 {
			return errs.New(errs.AlreadyExists, "", "%s has credentials from another CA", others[0]).WithHint("name another directory with --credentials")
		}
		authority, err = ca.New(r.Domain)
	} else if err == nil {
		a.Infof("keeping the CA that exists")
	}
	if err != nil {
		return err
	}
	var dirs []string
	for _, r := range ca.Requests(identity.Meta|identity.Chunk|identity.Admin, r) {
		dir, err := a.prepare(r.Role)
		if err == nil && !identity.Present(dir) {
			err = issue(authority, r, dir)
		}
		if err != nil {
			return err
		}
		dirs = append(dirs, dir)
	}
	return a.printCredentials(dirs...)
}

func (a *app) issueCommand() *cobra.Command {
	var r requestFlags
	var from, out string
	c := &cobra.Command{
		Use: "issue --role ROLE --name NAME --out DIR", Short: "write new credentials, using the CA's key", Args: cli.ExactArgs(0),
		Long: `Write a new key and certificate into a directory, for a secret store or for configuration
management. It needs the CA's key and no running cell. Credentials for the role meta include
the CA's key.`,
		Example: "  strake ca issue --role client --tenant vision --name ci --out ./ci\n  strake ca issue --role monitor --name prometheus --out ./prometheus",
		RunE: func(*cobra.Command, []string) (err error) {
			r.Role, err = r.parse(a)
			if err != nil {
				return err
			}
			if len(r.Role.Each()) > 1 {
				return cli.Usagef("--role %s: a certificate has one role", strings.Join(r.roles, ","))
			}
			if identity.Present(out) {
				return errs.New(errs.AlreadyExists, "issue a certificate", "%s already has one", out).WithHint("renew it with `strake ca renew %s`, or choose another directory", out)
			}
			authority, err := a.authority(from)
			if err == nil {
				err = issue(authority, r.Request, out)
			}
			if err != nil {
				return errs.Wrap(err, "issue a certificate")
			}
			return a.printCredentials(out)
		},
	}
	r.add(c.Flags())
	c.Flags().StringVar(&from, "ca", "", caFlagHelp)
	c.Flags().StringVar(&out, "out", "", "directory to write the credentials to")
	_ = c.MarkFlagRequired("name")
	_ = c.MarkFlagRequired("out")
	return c
}

func (a *app) renewCommand() *cobra.Command {
	var from string
	c := &cobra.Command{
		Use: "renew [DIR...]", Short: "renew certificates now",
		Long: `Renew the certificates in some directories; by default, all of this user's. Daemons and
clients renew by themselves, so this is for certificates that they cannot write or do not use.

Where the CA's key is available, it signs, and the certificates may have expired. Otherwise
any metadata server signs; the cell needs no quorum. A revoked certificate is not renewed.
The cell learns of a certificate that was signed locally only when it is first used.`,
		Example: "  strake ca renew\n  strake ca renew ./ci --ca ./credentials/meta",
		RunE: func(cmd *cobra.Command, args []string) error {
			dirs, err := a.existing(args)
			if err != nil {
				return err
			}
			authority, err := a.authority(from)
			if err != nil && (from != "" || !errors.Is(err, errs.NotFound)) {
				return err
			}
			var failed error
			for _, dir := range dirs {
				failed = errors.Join(failed, errs.Wrap(a.renew(cmd.Context(), authority, dir, len(args) == 0 && from == ""), "%s", dir))
			}
			if failed != nil {
				return failed
			}
			return a.printCredentials(dirs...)
		},
	}
	c.Flags().StringVar(&from, "ca", "", caFlagHelp)
	return c
}

// checkNotRevoked refuses a certificate that is revoked according to the metadata server's saved revocations, or to
// the cell, if that answers promptly.
func (a *app) checkNotRevoked(ctx context.Context, own *identity.Credentials) error {
	revoked := errs.New(errs.PermissionDenied, "renew the certificate", "%s is revoked", own.Identity()).
		WithHint("issue a new certificate under another name: strake ca issue --help")
	if server, err := identity.Load(filepath.Join(a.root(), identity.Meta.String())); err == nil {
		if _, err := server.VerifyAt([]*x509.Certificate{own.Leaf()}, x509.ExtKeyUsageClientAuth, own.Leaf().NotAfter); own.RevokedBy(err) {
			return revoked
		}
	}
	meta, err := rpc.NewMeta(a.Config.Cell, network.Policy{Network: a.Program.Network, Credentials: own})
	if err != nil {
		return nil // No cell is configured, and none is needed.
	}
	defer meta.Close()
	ctx, cancel := context.WithTimeout(ctx, revocationCheckTimeout)
	defer cancel()
	if _, err = pb.NewTrustClient(meta.Leader()).GetTrust(ctx, &pb.GetTrustRequest{}); own.RevokedBy(err) {
		return revoked
	}
	return nil
}

// renew renews the certificate in dir. authority signs it, or the cell does if authority is nil. colocated
// means that the credentials are stored next to the authority. They are then renewed even if they were
// issued by the previous CA, before its last rotation.
func (a *app) renew(ctx context.Context, authority *ca.Authority, dir string, colocated bool) error {
	own, err := identity.Load(dir)
	if err != nil {
		return err
	}
	if authority == nil {
		return trust.Renew(ctx, a.Config.Cell, network.Policy{Network: a.Program.Network, Credentials: own}, slog.New(slog.DiscardHandler))
	}
	missed := ca.MissedRotation(filepath.Join(a.root(), identity.Meta.String()), own.Leaf())
	if missed && !colocated && !authority.Signed(own.Leaf()) {
		return errs.New(errs.InvalidArgument, "renew the certificate", "it missed the rotation of the CA").WithHint("replace it with `strake ca issue`, or with a token")
	}
	if !missed && !authority.Signed(own.Leaf()) {
		return errs.New(errs.InvalidArgument, "renew the certificate", "another CA issued it").WithHint("name that CA's directory with --ca, or issue a new certificate")
	}
	if err := a.checkNotRevoked(ctx, own); err != nil {
		return err
	}
	cert, err := authority.Renew(own.Leaf())
	if err != nil {
		return err
	}
	return own.Update(identity.Files{CA: authority.BundleWith(own.CAs()), Cert: cert})
}

func (a *app) showCommand() *cobra.Command {
	return &cobra.Command{
		Use: "show [DIR...]", Short: "show the identity, expiry and key ID of credentials",
		Example: "  strake ca show\n  strake ca show ./ci",
		RunE: func(_ *cobra.Command, args []string) error {
			dirs, err := a.existing(args)
			if err != nil {
				return err
			}
			return a.printCredentials(dirs...)
		},
	}
}
