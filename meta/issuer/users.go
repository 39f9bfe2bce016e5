package issuer

import (
	"context"
	"crypto/x509"
	"fmt"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

// userLifetime bounds how long a user keeps access after the agent has stopped mapping it.
const userLifetime = time.Hour

// GetUserCertificate implements pb.TrustServer.
func (s *Service) GetUserCertificate(ctx context.Context, r *pb.GetUserCertificateRequest) (*pb.GetUserCertificateReply, error) {
	if err := requireCertificate(ctx); err != nil {
		return nil, err
	}
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	key, err := x509.ParsePKIXPublicKey(r.GetPublicKey())
	if err != nil {
		return nil, errs.As(err, errs.InvalidArgument, "read the public key")
	}
	node := network.Caller(ctx).Peer
	name := fmt.Sprintf("uid%d.%s", r.GetUser(), node.Name)
	user := identity.Identity{Role: identity.Client, Name: name[:min(len(name), layout.MaxName)], Tenants: []string{tenancy.Of(ctx)}, Limits: node.Limits}
	cert, err := authority.Sign(ca.Request{Identity: user, Lifetime: userLifetime, Sponsor: []string{node.String(), identity.KeyID(node.Leaf())}}, key)
	return &pb.GetUserCertificateReply{Certificate: cert}, err
}
