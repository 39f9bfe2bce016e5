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
	*identity.Credentials
	// Optional also permits servers without TLS. It is for a cell that is moving to TLS.
	Optional bool
	// OptionalOnLoopback permits them on loopback, so that `strake dev` works for a user who
	// has logged in to another cell.
	OptionalOnLoopback bool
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
	return &Credentials{Credentials: c, OptionalOnLoopback: dir == ""}, nil
}

// withCredentials returns the configuration with its credentials loaded.
func (c Config) withCredentials() (_ Config, err error) {
	if c.Credentials == nil {
		c.Credentials, err = LoadCredentials(c.CredentialsDir)
	}
	return c, err
}

func (c Config) policy() network.Policy {
	policy := network.Policy{Network: c.Network, TrustedFabric: c.TrustedFabric}
	if own := c.Credentials; own != nil {
		policy.Credentials, policy.Insecure, policy.PlainLoopback = own.Credentials, own.Optional, own.OptionalOnLoopback
	}
	return policy
}

// keepCredentials renews the certificate now if it is due, so that short commands do it too,
// and then for as long as the session lasts.
func (c *Cell) keepCredentials(ctx context.Context) {
	if c.cfg.Credentials.Credentials == nil {
		return
	}
	keeper := &trust.Keeper{Credentials: c.cfg.Credentials.Credentials, Leader: c.session.Conn.Leader(), Log: c.cfg.Logger}
	keeper.Refresh(ctx)
	c.session.Go(func(ctx context.Context) { keeper.Run(ctx, trust.ClientInterval) })
}
