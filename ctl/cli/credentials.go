package cli

import (
	"bufio"
	"cmp"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"slices"

	"github.com/spf13/cobra"
	"golang.org/x/sys/unix"

	"strake/client"
	"strake/internal/configfile"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
)

// ServerPolicy returns the policy of a daemon, with the credentials of its role if there are
// any. A node may also use a user's credentials. From then on, ClientConfig has the same credentials.
func (a *App) ServerPolicy(role identity.Role, insecure bool) (network.Policy, error) {
	roles := []identity.Role{role}
	if role == identity.Node {
		roles = append(roles, identity.ClientRoles()...)
	} else {
		a.Config.Tenant = "" // a server works for all tenants, even if it shares its configuration with clients
	}
	own, err := identity.Find(a.Config.Credentials, roles...)
	if err != nil {
		return network.Policy{}, err
	}
	if own != nil && !slices.Contains(roles, own.Identity().Role) {
		return network.Policy{}, wrongRole(own, role)
	}
	if _, hidden := identity.Locate(a.Config.Credentials, role); own == nil && hidden != "" {
		a.hidden = errUnreadableCredentials(hidden).WithHint("as root: chmod 755 %s %s && chown -R %d %s\nfor a cell without TLS, give --credentials none", filepath.Dir(filepath.Dir(hidden)), filepath.Dir(hidden), os.Geteuid(), hidden)
		if role != identity.Node && !insecure { // A node is only a client, and a cell with TLS refuses it.
			return network.Policy{}, a.hidden
		}
		a.Logger().Warn("starting without TLS", "err", a.hidden, "hint", errs.HintOf(a.hidden))
	}
	a.own = &client.Credentials{Files: own, Optional: insecure && role != identity.Node, OptionalOnLoopback: a.Config.Credentials == "" && role == identity.Node}
	return network.Policy{Network: a.Program.Network, Credentials: own, Insecure: insecure, TrustedFabric: a.Config.TrustedFabric}, nil
}

func errUnreadableCredentials(dir string) *errs.Error {
	return errs.New(errs.PermissionDenied, "", "user %d has no permission to read the credentials in %s", os.Geteuid(), dir)
}

// explainCredentials adds the reason to an error that is caused by missing credentials.
func (a *App) explainCredentials(err error) error {
	var cause error
	switch none := identity.PresentedNone(err); {
	case a.hidden != nil && (none || errors.Is(err, errs.Unsecured)):
		cause = a.hidden
	case !none || a.own != nil:
	case a.login.err != nil:
		return errs.New(errs.KindOf(err), "", "%v: %v", err, a.login.err).WithHint("ask an administrator for a token, and run: strake login")
	default:
		cause = identity.OtherRole(a.Config.Credentials, identity.ClientRoles()...)
		if _, hidden := identity.Locate(a.Config.Credentials, identity.ClientRoles()...); hidden != "" {
			cause = errUnreadableCredentials(hidden).WithHint("run the command with sudo, or get your own with a token and `strake login`")
		}
	}
	if cause == nil {
		return err
	}
	return errs.As(cause, errs.KindOf(err), "%v", err)
}

// useSavedCell replaces the default cell by the one that `strake login` has saved with the
// credentials in use. Servers use only their own settings.
func (c *config) useSavedCell(cmd *cobra.Command) {
	isServer := func(noun string) bool { return daemonOf(cmd.Root(), noun) == cmd }
	if c.from["cell"] != "default" || slices.ContainsFunc([]string{"meta", "chunkd"}, isServer) {
		return
	}
	if cell, path := configfile.SavedCell(c.Credentials); cell != "" {
		c.Cell, c.all["cell"], c.from["cell"] = cell, cell, path
	}
}

// CellSource says what has chosen the cell: a flag, a variable, a file or "default".
func (a *App) CellSource() string { return a.Config.from["cell"] }

func wrongRole(own *identity.Credentials, want identity.Role) error {
	return errs.New(errs.PermissionDenied, "use the credentials in "+own.Dir(), "they are those of %s, and this server needs the role %s", own.Identity(), want).
		WithHint("get them with `strake ca token --role %s` and `strake server join`", want)
}

// ClientPolicy returns the policy of a command that calls servers without package client.
func (a *App) ClientPolicy() (network.Policy, error) {
	own, err := identity.Find(a.Config.Credentials, identity.ClientRoles()...)
	return network.Policy{Network: a.Program.Network, Credentials: cmp.Or(own, a.FromAgent()), PlainLoopback: a.Config.Credentials == ""}, err
}

// ReadText reads at most limit bytes of text, and normalizes its encoding with configfile.PlainText. From a
// terminal it prompts and reads one line.
func (a *App) ReadText(from io.Reader, prompt string, limit int64) (string, error) {
	limited := io.LimitReader(from, limit)
	if f, ok := from.(*os.File); ok {
		if _, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS); err == nil {
			fmt.Fprint(a.Err, prompt)
			return bufio.NewReader(limited).ReadString('\n')
		}
	}
	text, err := io.ReadAll(limited)
	return configfile.PlainText(text), err
}
