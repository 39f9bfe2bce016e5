package issuer

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"slices"
	"strings"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/meta/internal/audit"
	"strake/meta/internal/consensus"
	"strake/meta/state/table"
	"strake/proto/pb"
	"strake/proto/trust"
)

// revocations are keyed by ROLE/NAME or key ID.
const revocations table.Table[revocation] = "revocations"

type revocation struct {
	Unix int64 `cbor:"1,keyasint,omitempty"` // when
}

const (
	maxRevocations = 4096
	// upkeepInterval is how often a server applies revocations and checks its own files.
	upkeepInterval = time.Second
)

// Service implements pb.TrustServer and pb.IssuerServer.
type Service struct {
	pb.UnimplementedTrustServer
	pb.UnimplementedIssuerServer
	Store   *consensus.Store
	Policy  network.Policy
	Leading func() error // nil if this server is the leader
	// Record takes each join and renewal, with its result. It must not block.
	Record func(context.Context, audit.Issue, error)
	// RenewExpired also renews certificates that have expired, to revive a cell.
	RenewExpired bool

	rotating sync.Mutex // held during RotateCA

	mu    sync.Mutex
	local map[string]grant // guarded by mu: tokens from before the cell had formed and used TLS
}

// Run applies revocations and keeps the server's own credentials current, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	var warning trust.Warning
	for s.Policy.Credentials != nil {
		s.Policy.Credentials.Revoke(s.revoked())
		warning.Log(s.Store.Log, errors.Join(s.Policy.Credentials.Reload(), s.renewOwn()))
		select {
		case <-ctx.Done():
			return
		case <-time.After(upkeepInterval):
		}
	}
}

func (s *Service) renewOwn() error {
	own := s.Policy.Credentials
	authority, err := s.authority()
	if errors.Is(err, errs.NotFound) {
		return nil
	}
	if err != nil || !ca.Due(own.Leaf(), authority.Certificate()) {
		return err
	}
	cert, err := authority.Renew(own.Leaf())
	if err == nil {
		err = own.Update(identity.Files{Cert: cert})
	}
	if err == nil {
		s.Store.Log.Info("certificate renewed", "expires", own.Leaf().NotAfter)
	}
	return err
}

// authority reads the CA. Error: NotFound if the server has none.
func (s *Service) authority() (*ca.Authority, error) {
	if own := s.Policy.Credentials; own != nil && own.Dir() != "" {
		if authority, err := ca.Load(own.Dir()); !errors.Is(err, errs.NotFound) {
			return authority, err
		}
	}
	return nil, errs.New(errs.NotFound, "", "the metadata server does not have the CA's key").
		WithHint("get the certificate from the cell's CA, or with `strake ca issue` where its key is")
}

func (s *Service) revoked() (list []string) {
	for subject := range revocations.All(s.Store.View(), "") {
		list = append(list, subject)
	}
	return list
}

// certified refuses a caller that the access table let through because it has no TLS.
func certified(ctx context.Context) error {
	if network.Caller(ctx).Peer.Leaf() == nil {
		return errs.New(errs.Unauthenticated, "", "this call needs TLS").
			WithHint("start the metadata servers with the credentials from `strake ca init`, and use an administrator's")
	}
	return nil
}

// GetTrust implements pb.TrustServer.
func (s *Service) GetTrust(_ context.Context, r *pb.GetTrustRequest) (*pb.GetTrustReply, error) {
	reply := &pb.GetTrustReply{Revocations: uint32(revocations.Count(s.Store.View(), ""))}
	if reply.Revocations != r.GetRevocations() {
		reply.Revoked = s.revoked()
	}
	if authority, err := s.authority(); err == nil { // Run reports a CA that cannot be read
		reply.Cas = identity.EncodeCertificates(s.Policy.Credentials.CAs()...)
		reply.Signer = identity.EncodeCertificates(authority.Certificate())
	}
	return reply, nil
}

// RevokeCertificates implements pb.TrustServer.
func (s *Service) RevokeCertificates(ctx context.Context, r *pb.RevokeCertificatesRequest) (*pb.RevokeCertificatesReply, error) {
	if err := certified(ctx); err != nil {
		return nil, err
	}
	subject := r.GetSubject()
	if err := s.checkRevocable(ctx, subject); err != nil {
		return nil, err
	}
	err := s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		if _, done := revocations.Get(tx, subject); done {
			return nil
		}
		if revocations.Count(tx, "") >= maxRevocations {
			return errs.New(errs.TooLarge, "", "the cell has %d revocations, which is the limit", maxRevocations).WithHint("rotate the CA instead")
		}
		revocations.Put(tx, subject, revocation{time.Now().Unix()})
		return nil
	})
	s.Policy.Credentials.Revoke(s.revoked())
	return &pb.RevokeCertificatesReply{}, err
}

// checkRevocable refuses a malformed subject, and one that would lock the caller or a
// metadata server out.
func (s *Service) checkRevocable(ctx context.Context, subject string) error {
	role, name, _ := strings.Cut(subject, "/")
	if parsed, err := identity.ParseRole(role); !layout.IsDigest(subject) && (err != nil || parsed.String() != role || layout.CheckName("", name) != nil) {
		return errs.New(errs.InvalidArgument, "", "it is neither ROLE/NAME nor a key ID").WithHint("`strake ca show` prints both")
	}
	covers := func(p identity.Peer) bool { return p.String() == subject || identity.KeyID(p.Leaf()) == subject }
	if covers(network.Caller(ctx).Peer) {
		return errs.New(errs.Conflict, "", "that is your own certificate").WithHint("log in under another name first")
	}
	for addr, peer := range s.inspect(ctx, s.members()) {
		if covers(peer) {
			return errs.New(errs.Conflict, "", "the metadata server at %s uses that certificate", addr).
				WithHint("give it new credentials first, or remove it: strake meta rm %s", addr)
		}
	}
	return nil
}

func (s *Service) members() (list []string) {
	for _, m := range s.Store.Replica.Members() {
		list = append(list, m.Address)
	}
	slices.Sort(list)
	return list
}

// RenewCertificate implements pb.IssuerServer. The request has the certificate, because that
// of the connection may be an older one. The holder of an expired certificate is anonymous,
// but only the holder of its key can use the new one.
func (s *Service) RenewCertificate(ctx context.Context, r *pb.RenewCertificateRequest) (_ *pb.RenewCertificateReply, err error) {
	caller, issue := network.Caller(ctx), audit.Issue{Call: "RenewCertificate"}
	defer func() { s.Record(ctx, issue, err) }()
	if !s.RenewExpired {
		if err := cmp.Or(caller.Refusal, certified(ctx)); err != nil {
			return nil, err
		}
	}
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	chain, err := identity.ParseCertificates(r.GetCertificate())
	if err != nil {
		return nil, err
	}
	issue.KeyIDs = []string{identity.KeyID(chain[0])}
	at := time.Now()
	reviving := s.RenewExpired && at.After(chain[0].NotAfter)
	if reviving {
		at = chain[0].NotAfter
	}
	holder, err := s.Policy.Credentials.VerifyAt(chain, x509.ExtKeyUsageClientAuth, at)
	if err != nil {
		return nil, err
	}
	issue.Roles, issue.Name, issue.Tenants = holder.Role, holder.Name, holder.Tenants
	if !reviving && caller.Peer.String() != holder.String() {
		return nil, errs.New(errs.PermissionDenied, "", "%s may not renew the certificate of %s", caller.Peer, holder)
	}
	cert, err := authority.Renew(holder.Leaf())
	return &pb.RenewCertificateReply{Certificate: cert}, err
}
