package issuer

import (
	"context"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/network"
	"strake/meta/consensus"
	"strake/meta/state/table"
	"strake/proto/pb"
)

// revocations are keyed by subject; see identity.ParseSubject.
const revocations table.Table[revocation] = "revocations"

type revocation struct {
	Unix int64 `cbor:"1,keyasint,omitempty"` // time of the revocation
	// OneTenant marks a subject that older servers would not enforce.
	OneTenant bool `cbor:"2,keyasint,omitempty" since:"10"`
}

const maxRevocations = 4096

func (s *Service) revoked() (list []string) {
	for subject := range revocations.All(s.Store.View(), "") {
		list = append(list, subject)
	}
	return list
}

// RevokeCertificates implements pb.TrustServer.
func (s *Service) RevokeCertificates(ctx context.Context, r *pb.RevokeCertificatesRequest) (*pb.RevokeCertificatesReply, error) {
	if err := requireCertificate(ctx); err != nil {
		return nil, err
	}
	subject, err := identity.ParseSubject(r.GetSubject())
	if err != nil {
		return nil, err
	}
	if err := s.checkRevocable(ctx, subject); err != nil {
		return nil, err
	}
	if err := s.saveHolders(ctx); err != nil { // the holders determine who may see the revoked name
		return nil, err
	}
	err = s.Store.Update(ctx, 0, func(tx *consensus.Tx) error { return putRevocation(tx, subject) })
	s.Policy.Credentials.Revoke(s.revoked())
	return &pb.RevokeCertificatesReply{}, err
}

func putRevocation(tx *consensus.Tx, subject string) error {
	if _, done := revocations.Get(tx, subject); done {
		return nil
	}
	if revocations.Count(tx, "") >= maxRevocations {
		return errs.New(errs.TooLarge, "", "the cell has %d revocations, which is the limit", maxRevocations).WithHint("rotate the CA instead")
	}
	revocations.Put(tx, subject, revocation{time.Now().Unix(), strings.Count(subject, "/") == 2})
	return nil
}

// checkRevocable refuses a subject that would lock the caller or a metadata server out.
func (s *Service) checkRevocable(ctx context.Context, subject string) error {
	if covers(subject, network.Caller(ctx).Peer) {
		return errs.New(errs.Conflict, "", "that is your own certificate").WithHint("log in under another name first")
	}
	for addr, peer := range s.inspect(ctx, s.members()) {
		if covers(subject, peer) {
			return errs.New(errs.Conflict, "", "the metadata server at %s uses that certificate", addr).
				WithHint("give it new credentials first, or remove it: strake meta rm %s", addr)
		}
	}
	return nil
}

func covers(subject string, p identity.Peer) bool {
	return p.String() == subject || identity.KeyID(p.Leaf()) == subject
}

// revokedFor returns the revocations without the names of other tenants' users and nodes. Any
// caller may be a gateway that has to refuse those users and nodes, so it gets digests of their names.
func (s *Service) revokedFor(caller identity.Identity) (list []string) {
	if len(caller.Tenants) == 0 || caller.ActsForAll() {
		return s.revoked()
	}
	for _, subject := range s.revoked() {
		parts := strings.Split(subject, "/")
		role, _ := identity.ParseRole(parts[0]) // a key ID has no role
		switch {
		case len(parts) == 3 && !caller.ActsFor(parts[2]):
		case len(parts) == 2 && role&(identity.Client|identity.Node) != 0 && !s.maySee(caller, subject):
			list = append(list, identity.HideSubject(subject))
		default:
			list = append(list, subject)
		}
	}
	return list
}

// maySee reports whether a name is known in one of the caller's tenants.
func (s *Service) maySee(caller identity.Identity, name string) bool {
	for _, h := range holders.All(s.Store.View(), name+"/") {
		if slices.ContainsFunc(h.Tenants, caller.ActsFor) || slices.Contains(h.Tenants, identity.AllTenants) {
			return true
		}
	}
	return false
}
