package cli

import (
	"bufio"
	"fmt"
	"io"
	"os"
	"slices"

	"golang.org/x/sys/unix"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
)

// ServerPolicy returns the policy of a daemon, with the credentials of its role if there are
// any. A node may also use a user's. From then on, ClientConfig has the same credentials.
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
	a.own = &client.Credentials{Files: own, Optional: insecure && role != identity.Node, OptionalOnLoopback: a.Config.Credentials == "" && role == identity.Node}
	return network.Policy{Network: a.Program.Network, Credentials: own, Insecure: insecure, TrustedFabric: a.Config.TrustedFabric}, nil
}

func wrongRole(own *identity.Credentials, want identity.Role) error {
	return errs.New(errs.PermissionDenied, "use the credentials in "+own.Dir(), "they are those of %s, and this server needs the role %s", own.Identity(), want).
		WithHint("get them with `strake ca token --role %s` and `strake server join`", want)
}

// ClientPolicy returns the policy of a command that calls servers without package client.
func (a *App) ClientPolicy() (network.Policy, error) {
	own, err := identity.Find(a.Config.Credentials, identity.ClientRoles()...)
	return network.Policy{Network: a.Program.Network, Credentials: own, PlainLoopback: a.Config.Credentials == ""}, err
}

// ReadText reads at most limit bytes, however an editor saved them. From a terminal it
// prompts and reads one line.
func (a *App) ReadText(from io.Reader, prompt string, limit int64) (string, error) {
	limited := io.LimitReader(from, limit)
	if f, ok := from.(*os.File); ok {
		if _, err := unix.IoctlGetTermios(int(f.Fd()), unix.TCGETS); err == nil {
			fmt.Fprint(a.Err, prompt)
			return bufio.NewReader(limited).ReadString('\n')
		}
	}
	text, err := io.ReadAll(limited)
	return plainText(text), err
}
