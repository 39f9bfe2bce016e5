package agent

import (
	"context"

	"strake/client"
	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// login gets the session's user a short-lived certificate for the session's tenant, with which
// its commands call the cell directly.
func login(ctx context.Context, c *session, p struct {
	PublicKey []byte `json:"public_key"`
}) (_ map[string]string, err error) {
	cfg := c.server.cfg.Client
	if cfg.Credentials == nil {
		if cfg.Credentials, err = client.LoadCredentials(cfg.CredentialsDir); err != nil {
			return nil, err
		}
	}
	own, _ := cfg.Credentials.Files.(*identity.Credentials)
	if own == nil || !own.Identity().Is(identity.Node|identity.Admin) || c.cell.Tenant() == "" {
		return nil, errs.New(errs.PermissionDenied, "", "it gets certificates only with a node's credentials, and for users who are confined to a tenant")
	}
	meta, err := rpc.NewMeta(cfg.Addresses, network.Policy{Network: cfg.Network, Credentials: own,
		Insecure: cfg.Credentials.Optional, PlainLoopback: cfg.Credentials.OptionalOnLoopback})
	if err != nil {
		return nil, err
	}
	defer meta.Close()
	meta.Tenant = c.cell.Tenant()
	r, err := pb.NewTrustClient(meta.Leader()).GetUserCertificate(ctx, &pb.GetUserCertificateRequest{User: c.peer.user, PublicKey: p.PublicKey})
	return map[string]string{"certificate": string(r.GetCertificate()), "cas": string(identity.EncodeCertificates(own.CAs()...)),
		"addresses": meta.Whereabouts()}, err // the user may have no access to the agent's etcd
}
