package issuer

import (
	"context"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"golang.org/x/sync/errgroup"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/proto/pb"
	"strake/proto/rpc"
)

const (
	// peerTimeout bounds one request to another server.
	peerTimeout = 2 * time.Second
	peersAtOnce = 64
)

// RotateCA implements pb.TrustServer. The leader changes its own CA first, so a retry distributes the same CA.
func (s *Service) RotateCA(ctx context.Context, r *pb.RotateCARequest) (*pb.RotateCAReply, error) {
	if err := requireCertificate(ctx); err != nil {
		return nil, err
	}
	if !s.rotating.TryLock() {
		return nil, errs.New(errs.Unavailable, "", "another call is rotating the CA")
	}
	defer s.rotating.Unlock()
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	if r.GetFinish() {
		authority, err = authority.Finish(), s.checkRenewed(ctx, authority, r.GetForce())
	} else {
		authority, err = authority.Rotate()
	}
	if err == nil {
		err = s.install(authority)
	}
	if err != nil {
		return nil, err
	}
	// Finishing ends every connection that began under the previous CA, perhaps the caller's.
	ctx = context.WithoutCancel(ctx)
	for _, addr := range s.members() {
		err = errors.Join(err, errs.Wrap(s.push(ctx, addr, authority), "%s", addr))
	}
	if err != nil {
		return nil, errs.New(errs.Conflict, "", "the CA did not reach every metadata server: %v", err).WithHint("repeat the command when they all run")
	}
	return &pb.RotateCAReply{Signer: identity.EncodeCertificates(authority.Certificate())}, nil
}

// checkRenewed refuses to finish a rotation while that might lock out a server, the caller or,
// without force, a connected client.
func (s *Service) checkRenewed(ctx context.Context, authority *ca.Authority, force bool) error {
	if !authority.Rotating() {
		return nil
	}
	if caller := network.Caller(ctx).Peer; caller.Leaf().CheckSignatureFrom(authority.Certificate()) != nil {
		return errs.New(errs.Busy, "", "%s has no certificate from the new CA yet", caller).WithHint("renew it: strake ca renew")
	}
	addresses := s.members()
	for _, server := range s.Store.View().Servers() {
		addresses = append(addresses, server.ControlAddress)
	}
	peers := s.inspect(ctx, addresses)
	behind := slices.DeleteFunc(addresses, func(addr string) bool {
		leaf := peers[addr].Leaf()
		return leaf != nil && leaf.CheckSignatureFrom(authority.Certificate()) == nil
	})
	if len(behind) > 0 {
		return errs.New(errs.Busy, "", "these servers are down or have no certificate from the new CA yet: %s", strings.Join(behind, ", ")).
			WithHint("running servers renew within seconds; start the others, or remove them from the cell")
	}
	if force {
		return nil
	}
	return s.clients.checkRenewed(s.Store.View(), authority.Certificate())
}

// inspect returns the certificates of the servers that answer with a valid one, by address.
func (s *Service) inspect(ctx context.Context, addresses []string) map[string]identity.Peer {
	var mu sync.Mutex
	var group errgroup.Group
	group.SetLimit(peersAtOnce)
	peers, policy := map[string]identity.Peer{}, s.strict()
	for _, addr := range addresses {
		group.Go(func() error {
			ctx, cancel := context.WithTimeout(ctx, peerTimeout)
			defer cancel()
			conn, err := policy.DialServer(ctx, addr, identity.Servers)
			if err != nil {
				return err
			}
			defer conn.Close()
			mu.Lock()
			defer mu.Unlock()
			peers[addr], err = policy.Peer(conn)
			return err
		})
	}
	_ = group.Wait() // a server that failed has no entry
	return peers
}

// strict returns the server's policy without the fallback to plaintext.
func (s *Service) strict() network.Policy {
	return network.Policy{Network: s.Policy.Network, Credentials: s.Policy.Credentials}
}

func (s *Service) push(ctx context.Context, addr string, authority *ca.Authority) error {
	member, err := rpc.NewMeta(addr, s.strict())
	if err != nil {
		return err
	}
	defer member.Close()
	ctx, cancel := context.WithTimeout(ctx, peerTimeout)
	defer cancel()
	_, err = pb.NewIssuerClient(member.Leader()).InstallCA(ctx, &pb.InstallCARequest{CaKey: authority.Encode()})
	return err
}

// InstallCA implements pb.IssuerServer.
func (s *Service) InstallCA(ctx context.Context, r *pb.InstallCARequest) (*pb.InstallCAReply, error) {
	if err := requireCertificate(ctx); err != nil {
		return nil, err
	}
	authority, err := ca.Parse(r.GetCaKey())
	if err == nil {
		err = s.install(authority)
	}
	return &pb.InstallCAReply{}, err
}

func (s *Service) install(authority *ca.Authority) error {
	own := s.Policy.Credentials
	current, err := s.authority()
	if errors.Is(err, errs.NotFound) { // this server deliberately has no CA key, so update only its CA bundle
		return own.Update(identity.Files{CA: authority.BundleWith(own.CAs())})
	}
	if err != nil || slices.Equal(current.Encode(), authority.Encode()) {
		return err
	}
	if err := own.Update(identity.Files{CA: authority.BundleWith(own.CAs())}); err != nil {
		return err
	}
	if err := authority.Save(own.Dir()); err != nil {
		return err
	}
	s.Store.Log.Info("CA changed", "key", identity.KeyID(authority.Certificate()), "rotating", authority.Rotating())
	return s.renewOwn()
}
