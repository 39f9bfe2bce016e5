package exportcmd

import (
	"context"
	"log/slog"
	"net"
	"time"

	"strake/client"
	"strake/internal/identity"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/proto/tlsconn"
)

// reportTimeout bounds how long a client waits for its entry in the audit log, so that it can reconnect while the metadata service is down.
const reportTimeout = 2 * time.Second

// nbdGuard gives each NBD client on TCP the exports of the tenants in its certificate.
type nbdGuard struct {
	policy network.Policy
	tenant string // the tenant that the server acts for; it owns the exports whose names have no tenant
	cell   *client.Cell
	log    *slog.Logger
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

// Opened reports an NBD client to the cell, for the audit log and the access list. Otherwise the cell would
// see only the gateway.
func (g nbdGuard) Opened(ctx context.Context, c net.Conn, name string, write bool) {
	if g.policy.Credentials == nil {
		return
	}
	peer, _ := g.policy.Peer(c) // Allows has checked it
	report := client.OpenReport{Volume: name, Write: write, Via: "nbd", User: peer.String()}
	report.Host, _, _ = net.SplitHostPort(c.RemoteAddr().String())
	if peer.Leaf() != nil {
		report.Certificate = identity.EncodeCertificates(peer.Chains[0]...)
	}
	ctx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	if err := g.cell.ReportOpen(ctx, report); err != nil {
		g.log.Warn("a client is only in this log", "user", report.User, "peer", report.Host, "volume", name, "write", write, "err", err)
	}
}

func (g nbdGuard) mayOpen(user identity.Identity, name string) bool {
	n, err := layout.ParseVolumeNameIn(g.tenant, name)
	return err == nil && user.ActsFor(n.Tenant)
}

func (g nbdGuard) Admit(c net.Conn) net.Conn {
	network.Admit(c)
	raw := network.Raw(c)
	if !network.Encrypted(c) {
		return raw
	}
	return tlsconn.New(c, raw.Read, raw.Write)
}
