package client

import (
	"cmp"
	"context"
	"os"
	"strings"

	"strake/internal/identity"
	"strake/internal/network"
	"strake/proto/trust"
)

// Credentials are a certificate, its key and the CAs of a cell that uses TLS. The zero value
// means no TLS.
type Credentials struct {
	// Files is set by LoadCredentials, unless it finds none.
	Files CredentialFiles
	// Optional also permits servers without TLS. It is for a cell that is moving to TLS.
	Optional bool
	// OptionalOnLoopback permits servers without TLS on loopback addresses, so that `strake dev` works for
	// a user who has logged in to another cell.
	OptionalOnLoopback bool
}

// CredentialFiles are loaded credentials. Only strake implements the interface.
type CredentialFiles interface {
	// Dir returns the directory that they came from.
	Dir() string
	// Reload picks up files that have changed. After an error the old credentials stay in use.
	Reload() error
}

// loaded returns nil for a client without TLS.
func (c *Credentials) loaded() *identity.Credentials {
	own, _ := c.Files.(*identity.Credentials)
	return own
}

// LoadCredentials reads the credentials that `strake login` or `strake ca issue` wrote into
// dir. With an empty dir it uses STRAKE_CREDENTIALS, or else the default directories, which
// may have none. The directory "none" turns TLS off. Later changes to the files apply to new
// connections.
func LoadCredentials(dir string) (*Credentials, error) {
	dir = cmp.Or(dir, strings.TrimSpace(os.Getenv(identity.Variable)))
	c, err := identity.Find(dir, identity.ClientRoles()...)
	if err != nil {
		return nil, err
	}
	own := &Credentials{OptionalOnLoopback: dir == ""}
	if c != nil {
		own.Files = c
	}
	return own, nil
}

// withCredentials returns the configuration with its credentials loaded.
func (c Config) withCredentials() (_ Config, err error) {
	if c.Credentials == nil {
		c.Credentials, err = LoadCredentials(c.CredentialsDir)
	}
	return c, err
}

func (c Config) policy() network.Policy {
	policy := network.Policy{Network: c.Network, TrustedFabric: c.TrustedFabric, RDMA: c.rdma}
	if own := c.Credentials; own != nil {
		policy.Credentials, policy.Insecure, policy.PlainLoopback = own.loaded(), own.Optional, own.OptionalOnLoopback
	}
	return policy
}

// keepCredentials renews the certificate immediately if it is due, so that short-lived commands renew it
// too. It then keeps renewing it for as long as the session lasts.
func (c *Cell) keepCredentials(ctx context.Context) {
	if c.cfg.Credentials.loaded() == nil {
		return
	}
	keeper := &trust.Keeper{Credentials: c.cfg.Credentials.loaded(), Leader: c.session.Conn.Leader(), Log: c.cfg.Logger}
	keeper.Refresh(ctx)
	c.session.Go(func(ctx context.Context) { keeper.Run(ctx, trust.ClientInterval) })
}
