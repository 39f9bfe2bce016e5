package issuer

import (
	"cmp"
	"context"
	"crypto/x509"
	"errors"
	"hash/crc32"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/meta/audit"
	"strake/meta/consensus"
	"strake/meta/tenancy"
	"strake/proto/pb"
	"strake/proto/trust"
)

// maintenanceInterval is how often a server applies revocations and checks its own files.
const maintenanceInterval = time.Second

// Service implements pb.TrustServer, pb.IssuerServer and pb.AccessServer.
type Service struct {
	pb.UnimplementedTrustServer
	pb.UnimplementedIssuerServer
	pb.UnimplementedAccessServer
	Store   *consensus.Store
	Policy  network.Policy
	Leading func() error // nil if this server is the leader
	// Record is called for each join and renewal, with its result. It must not block.
	Record func(context.Context, audit.Issue, error)
	// RenewExpired also renews certificates that have expired, to revive a cell.
	RenewExpired bool

	admitted atomic.Uint64 // the last restore whose revocations are known to have returned

	rotating sync.Mutex // held during RotateCA

	mu    sync.Mutex
	local map[string]grant // guarded by mu: tokens from before the cell had formed and used TLS

	holdersMu sync.Mutex
	unsaved   map[row]holder    // guarded by holdersMu: rows that are not stored yet
	recent    map[string]holder // guarded by holdersMu: the holders that this server has seen, by key

	clients clients
}

// Run applies revocations and keeps the server's own credentials current, until ctx ends.
func (s *Service) Run(ctx context.Context) {
	if s.Policy.Credentials == nil {
		return
	}
	var records sync.WaitGroup
	defer records.Wait()
	records.Go(func() { s.keepRecords(ctx) })
	var warning trust.Warning
	for {
		s.Policy.Credentials.Revoke(s.revoked())
		warning.Log(s.Store.Log, errors.Join(s.Policy.Credentials.Reload(), s.renewOwn()))
		s.Policy.Credentials.LogIgnored(s.Store.Log)
		select {
		case <-ctx.Done():
			return
		case <-time.After(maintenanceInterval):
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

// requireCertificate refuses a caller that the access table let through because it has no TLS.
func requireCertificate(ctx context.Context) error {
	if network.Caller(ctx).Peer.Leaf() == nil {
		return errs.NeedsTLS.Mark(errs.New(errs.Unauthenticated, "", "this call needs TLS").
			WithHint("start the metadata servers with the credentials from `strake ca init`, and use an administrator's"))
	}
	return nil
}

// GetTrust implements pb.TrustServer.
func (s *Service) GetTrust(ctx context.Context, r *pb.GetTrustRequest) (*pb.GetTrustReply, error) {
	s.noteCaller(ctx)
	reply := &pb.GetTrustReply{Revocations: uint32(revocations.Count(s.Store.View(), "")), WantsRevocations: wantsRevocations(ctx, s.Store.View())}
	var withdrawn []string
	if identity.FromContext(ctx).Role == identity.Chunk { // chunk servers save withdrawals in case the metadata is restored
		withdrawn = tenancy.Withdrawals(s.Store.View())
		reply.Revocations += crc32.ChecksumIEEE([]byte(strings.Join(withdrawn, ""))) // the caller only compares the number
	}
	if reply.Revocations != r.GetRevocations() {
		reply.Revoked = append(s.revokedFor(identity.FromContext(ctx)), withdrawn...)
	}
	if authority, err := s.authority(); err == nil { // Run reports a CA that cannot be read
		reply.Cas = identity.EncodeCertificates(s.Policy.Credentials.CAs()...)
		reply.Signer = identity.EncodeCertificates(authority.Certificate())
	}
	return reply, nil
}

func (s *Service) members() (list []string) {
	for _, m := range s.Store.Replica.Members() {
		list = append(list, m.Address)
	}
	slices.Sort(list)
	return list
}

// RenewCertificate implements pb.IssuerServer. The request carries the certificate, because the connection
// may still use an older one. A caller with an expired certificate is anonymous. That is safe, because only
// the holder of the private key can use the renewed certificate.
func (s *Service) RenewCertificate(ctx context.Context, r *pb.RenewCertificateRequest) (_ *pb.RenewCertificateReply, err error) {
	caller, issue := network.Caller(ctx), audit.Issue{Call: "RenewCertificate"}
	defer func() { s.Record(ctx, issue, err) }()
	if !s.RenewExpired {
		if err := cmp.Or(caller.Refusal, requireCertificate(ctx)); err != nil {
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
	if err := tenancy.CheckHolder(s.Store.View(), holder); err != nil {
		return nil, err
	}
	cert, err := authority.Renew(holder.Leaf())
	if err == nil {
		s.noteIssued(holder.Identity, cert, nil)
	}
	return &pb.RenewCertificateReply{Certificate: cert}, err
}
