package exportcmd

import (
	"cmp"
	"context"
	"net"

	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/tlsconn"
)

// nbdGuard gives each NBD client on TCP the exports of the tenants in its certificate.
type nbdGuard struct{ policy network.Policy }

func (g nbdGuard) TLS() (offered, required bool) {
	return g.policy.Credentials != nil, g.policy.RequiresTLS()
}

func (g nbdGuard) StartTLS(ctx context.Context, c net.Conn) (net.Conn, error) {
	return g.policy.StartTLS(ctx, c)
}

func (g nbdGuard) Allows(c net.Conn, name string) bool {
	peer, refusal := g.policy.Peer(c)
	n, err := layout.ParseVolumeName(name)
	return refusal == nil && err == nil && peer.ActsFor(cmp.Or(n.Tenant, layout.DefaultTenant))
}

func (g nbdGuard) Admit(c net.Conn) net.Conn {
	network.Admit(c)
	raw := network.Raw(c)
	if !network.Encrypted(c) {
		return raw
	}
	return tlsconn.New(c, raw.Read, raw.Write)
}
