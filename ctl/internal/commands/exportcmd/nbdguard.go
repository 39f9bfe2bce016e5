package exportcmd

import (
	"context"
	"net"

	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/tlsconn"
)

// nbdGuard gives each NBD client on TCP the exports of the tenants in its certificate.
type nbdGuard struct {
	policy network.Policy
	tenant string // that the server acts for, which owns the exports whose names have no tenant
}

func (g nbdGuard) TLS() (offered, required bool) {
	return g.policy.Credentials != nil, g.policy.RequiresTLS()
}

func (g nbdGuard) StartTLS(ctx context.Context, c net.Conn) (net.Conn, error) {
	return g.policy.StartTLS(ctx, c)
}

func (g nbdGuard) Allows(c net.Conn, name string) bool {
	peer, refusal := g.policy.Peer(c)
	return refusal == nil && g.mayOpen(peer.Identity, name)
}

func (g nbdGuard) ReadOnly(c net.Conn) bool {
	peer, refusal := g.policy.Peer(c)
	return refusal != nil || peer.ReadOnly
}

func (g nbdGuard) mayOpen(client identity.Identity, name string) bool {
	n, err := layout.ParseVolumeNameIn(g.tenant, name)
	return err == nil && client.ActsFor(n.Tenant)
}

func (g nbdGuard) Admit(c net.Conn) net.Conn {
	network.Admit(c)
	raw := network.Raw(c)
	if !network.Encrypted(c) {
		return raw
	}
	return tlsconn.New(c, raw.Read, raw.Write)
}
