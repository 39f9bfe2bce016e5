package trust

import (
	"context"
	"crypto/x509"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
)

// Joined holds the credentials that a token was exchanged for.
type Joined struct {
	Files     map[identity.Role]identity.Files
	Authority *ca.Authority // for a metadata server, else nil
}

// Join uses up a token. The certificates get name unless the token has one. uris has the URIs of the
// certificates that the caller will replace, and a token for another holder then stays unused.
//
// Errors: PermissionDenied if the cell refuses the token, Unauthenticated if the token names another
// CA, AlreadyExists, Unavailable, InvalidArgument.
func Join(ctx context.Context, n network.Network, token ca.Token, name string, uris []string) (j Joined, err error) {
	request, roles := &pb.JoinRequest{Secret: token.Secret[:], Name: name, Replaces: uris}, token.Roles.Each()
	var keys [][]byte
	for range roles {
		key, err := ca.NewKey()
		if err != nil {
			return j, err
		}
		public, err := x509.MarshalPKIXPublicKey(key.Public())
		if err != nil {
			return j, err
		}
		keys, request.PublicKeys = append(keys, ca.EncodeKey(key)), append(request.PublicKeys, public)
	}
	meta, err := rpc.NewMeta(token.Addresses, network.Policy{Network: n, Pin: token.Pin})
	if err != nil {
		return j, err
	}
	defer meta.Close()
	reply, err := pb.NewIssuerClient(meta.Leader()).Join(ctx, request)
	if err != nil {
		return j, err
	}
	if len(reply.GetCertificates()) != len(roles) {
		return j, errs.New(errs.Internal, "", "the cell sent %d certificates for %d roles", len(reply.GetCertificates()), len(roles))
	}
	j.Files = map[identity.Role]identity.Files{}
	for i, role := range roles {
		j.Files[role] = identity.Files{CA: reply.GetCas(), Cert: reply.GetCertificates()[i], Key: keys[i], Revoked: []byte{}} // keep no revocations of another cell
	}
	if token.Roles&identity.Meta != 0 {
		j.Authority, err = ca.Parse(reply.GetCaKey())
	}
	return j, err
}
