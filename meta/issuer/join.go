package issuer

import (
	"bytes"
	"cmp"
	"context"
	"crypto/rand"
	"crypto/sha256"
	"crypto/x509"
	"encoding/hex"
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"strake/internal/errs"
	"strake/internal/identity"
	"strake/internal/identity/ca"
	"strake/internal/network"
	"strake/meta/audit"
	"strake/meta/consensus"
	"strake/meta/state/table"
	"strake/meta/tenancy"
	"strake/proto/pb"
)

// grants are keyed by the hash of the token's secret.
const grants table.Table[grant] = "join-tokens"

const (
	maxGrants   = 4096
	maxValidity = 7 * 24 * time.Hour
)

// grant is what a token authorizes.
type grant struct {
	Roles      uint32   `cbor:"1,keyasint,omitempty"`
	Name       string   `cbor:"2,keyasint,omitempty"` // empty means that the joiner chooses
	Tenants    []string `cbor:"3,keyasint,omitempty"`
	Hosts      []string `cbor:"4,keyasint,omitempty"`
	LifetimeMS uint64   `cbor:"5,keyasint,omitempty"`
	Expires    int64    `cbor:"6,keyasint,omitempty"` // Unix time
	UsedBy     string   `cbor:"7,keyasint,omitempty"` // the hash of the request that used it
	// A token ends when the CA that it pins is retired, or its creator is revoked.
	CA      string   `cbor:"8,keyasint,omitempty"`
	Creator []string `cbor:"9,keyasint,omitempty"` // ROLE/NAME and key ID

	ReadOnly bool  `cbor:"10,keyasint,omitempty" since:"10"`
	Until    int64 `cbor:"11,keyasint,omitempty" since:"10"` // Unix time at which the access ends
}

func (g grant) expired() bool { return time.Now().Unix() >= g.Expires }

// requests describes the certificates of a grant, one for each role.
func (g grant) requests(name string) (list []ca.Request) {
	return ca.Requests(identity.Role(g.Roles), ca.Request{Identity: identity.Identity{Name: cmp.Or(g.Name, name), Tenants: g.Tenants, Limits: identity.LimitsOf(g.ReadOnly, g.Until)},
		Hosts: g.Hosts, Lifetime: milliseconds(g.LifetimeMS)})
}

// milliseconds saturates at about 280 years.
func milliseconds(n uint64) time.Duration { return time.Duration(min(n, 1<<43)) * time.Millisecond }

func hash(parts ...[]byte) string {
	sum := sha256.Sum256(bytes.Join(parts, nil))
	return hex.EncodeToString(sum[:])
}

// CreateJoinToken implements pb.IssuerServer.
func (s *Service) CreateJoinToken(ctx context.Context, r *pb.CreateJoinTokenRequest) (*pb.CreateJoinTokenReply, error) {
	if err := requireCertificate(ctx); err != nil {
		return nil, err
	}
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	creator := network.Caller(ctx).Peer
	g, err := s.newGrant(authority, r, creator.Limits)
	if err != nil {
		return nil, err
	}
	g.CA, g.Creator = identity.KeyID(authority.Certificate()), []string{creator.String(), identity.KeyID(creator.Leaf())}
	token := ca.Token{Roles: identity.Role(g.Roles), Pin: g.CA}
	rand.Read(token.Secret[:])
	// While a cell moves to TLS, its leader may not have the CA yet.
	if self := s.Store.Peek(nil); !self.GetFormed() || s.Policy.Insecure {
		token.Addresses, err = self.GetId(), s.keepLocally(hash(token.Secret[:]), g)
	} else if err = s.Leading(); err == nil {
		if err := tenancy.CheckKnown(s.Store.View(), g.Tenants); err != nil {
			return nil, err
		}
		token.Addresses, err = strings.Join(s.members(), ","), s.keep(ctx, hash(token.Secret[:]), g)
	}
	if err != nil {
		return nil, err
	}
	s.Store.Log.Info("join token created", "by", creator.String(), "roles", fmt.Sprint(token.Roles.Each()), "name", g.Name)
	return &pb.CreateJoinTokenReply{Token: token.Encode(), ExpiresUnix: uint64(g.Expires)}, nil
}

// newGrant returns a grant with no more rights than its creator has.
func (s *Service) newGrant(authority *ca.Authority, r *pb.CreateJoinTokenRequest, creator identity.Limits) (grant, error) {
	roles, err := identity.ParseRoles(r.GetRoles())
	if err != nil {
		return grant{}, err
	}
	validity := milliseconds(r.GetExpiresInMs())
	if validity < time.Second || validity > maxValidity {
		return grant{}, errs.New(errs.InvalidArgument, "", "a token is valid for 1 second to 7 days, not %v", validity)
	}
	if r.GetName() == "" && roles&(identity.Servers|identity.Node) == 0 {
		return grant{}, errs.New(errs.InvalidArgument, "", "a token for a user needs a name").WithHint("add --name")
	}
	limits := identity.LimitsOf(r.GetReadOnly(), r.GetUntilUnix()).Within(creator)
	g := grant{ReadOnly: limits.ReadOnly, Until: limits.UntilUnix(), Roles: uint32(roles), Name: r.GetName(), Tenants: r.GetTenants(), Hosts: r.GetHosts(),
		LifetimeMS: r.GetLifetimeMs(), Expires: time.Now().Add(validity).Unix()}
	return g, s.check(authority, g.requests("any"))
}

func (s *Service) check(authority *ca.Authority, requests []ca.Request) error {
	for _, r := range requests {
		if err := authority.Check(r); err != nil {
			return err
		}
		if slices.ContainsFunc(r.Subjects(), s.Policy.Credentials.IsRevoked) {
			return errs.New(errs.InvalidArgument, "", "%s is revoked", r.Identity).WithHint("choose another name with --name")
		}
	}
	return nil
}

func tooManyTokens() error {
	return errs.New(errs.TooLarge, "", "the cell has %d tokens that have not expired, which is the limit", maxGrants)
}

func (s *Service) keep(ctx context.Context, key string, g grant) error {
	return s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		live := 0
		for key, old := range grants.All(tx, "") {
			if old.expired() {
				grants.Delete(tx, key)
				continue
			}
			live++
			if live >= maxGrants {
				return tooManyTokens()
			}
		}
		grants.Put(tx, key, g)
		return nil
	})
}

func (s *Service) keepLocally(key string, g grant) error {
	s.mu.Lock()
	defer s.mu.Unlock()
	maps.DeleteFunc(s.local, func(_ string, g grant) bool { return g.expired() })
	if len(s.local) >= maxGrants {
		return tooManyTokens()
	}
	if s.local == nil {
		s.local = map[string]grant{}
	}
	s.local[key] = g
	return nil
}

// Join implements pb.IssuerServer. The token is used up only if the certificates were signed.
func (s *Service) Join(ctx context.Context, r *pb.JoinRequest) (reply *pb.JoinReply, err error) {
	issue := audit.Issue{Call: "Join", Name: r.GetName()}
	for _, key := range r.GetPublicKeys() {
		issue.KeyIDs = append(issue.KeyIDs, identity.KeyID(&x509.Certificate{RawSubjectPublicKeyInfo: key}))
	}
	defer func() { s.Record(ctx, issue, err) }()
	authority, err := s.authority()
	if err != nil {
		return nil, err
	}
	err = s.redeem(ctx, hash(r.GetSecret()), func(g *grant) (err error) {
		issue.Roles, issue.Name, issue.Tenants = identity.Role(g.Roles), cmp.Or(g.Name, r.GetName()), g.Tenants
		if len(g.Creator) > 0 {
			issue.Creator = g.Creator[0]
		}
		user := hash(append(slices.Clone(r.GetPublicKeys()), []byte(r.GetName()))...)
		if !s.redeemable(*g) || cmp.Or(g.UsedBy, user) != user {
			return badToken()
		}
		if reply, err = s.sign(authority, *g, r); err == nil {
			g.UsedBy = user
		}
		return err
	})
	return reply, err
}

func (s *Service) redeemable(g grant) bool {
	return !g.expired() && s.Policy.Credentials.Trusts(g.CA) && !slices.ContainsFunc(g.Creator, s.Policy.Credentials.IsRevoked)
}

func badToken() error {
	return errs.New(errs.PermissionDenied, "", "the token is unknown, expired or already used").WithHint("ask an administrator for a new one: strake ca token")
}

// redeem calls use, which may change the grant, and stores the result.
func (s *Service) redeem(ctx context.Context, key string, use func(*grant) error) error {
	s.mu.Lock()
	if g, ok := s.local[key]; ok {
		defer s.mu.Unlock()
		err := use(&g)
		s.local[key] = g
		return err
	}
	s.mu.Unlock()
	if !s.Store.Peek(nil).GetFormed() {
		return badToken()
	}
	if err := s.Leading(); err != nil {
		return err
	}
	if _, ok := grants.Get(s.Store.View(), key); !ok { // a guessed token must not enter the queue of real updates
		return badToken()
	}
	return s.Store.Update(ctx, 0, func(tx *consensus.Tx) error {
		g, _ := grants.Get(tx, key) // a missing grant counts as expired
		err := use(&g)
		grants.Put(tx, key, g)
		return err
	})
}

func (s *Service) sign(authority *ca.Authority, g grant, r *pb.JoinRequest) (*pb.JoinReply, error) {
	requests := g.requests(r.GetName())
	if len(r.GetPublicKeys()) != len(requests) {
		return nil, errs.New(errs.InvalidArgument, "", "the request has %d keys for %d roles", len(r.GetPublicKeys()), len(requests))
	}
	if err := cmp.Or(s.check(authority, requests), s.checkReplaced(r.GetReplaces(), requests)); err != nil {
		return nil, err
	}
	reply := &pb.JoinReply{Cas: identity.EncodeCertificates(s.Policy.Credentials.CAs()...)}
	for i, request := range requests {
		key, err := x509.ParsePKIXPublicKey(r.GetPublicKeys()[i])
		if err != nil {
			return nil, errs.As(err, errs.InvalidArgument, "read the public key")
		}
		cert, err := authority.Sign(request, key)
		if err != nil {
			return nil, err
		}
		reply.Certificates = append(reply.Certificates, cert)
		s.noteIssued(request.Identity, cert, g.Creator)
	}
	if identity.Role(g.Roles)&identity.Meta != 0 {
		reply.CaKey = authority.Encode()
	}
	return reply, nil
}

// checkReplaced refuses certificates that would overwrite the joiner's credentials for another name or tenant.
func (s *Service) checkReplaced(uris []string, requests []ca.Request) error {
	for _, uri := range uris {
		old, err := identity.Parse(uri)
		if err != nil {
			return err
		}
		for _, r := range requests {
			lost := func(tenant string) bool { return !r.ActsFor(tenant) }
			revoked := slices.ContainsFunc(old.Subjects(), s.Policy.Credentials.IsRevoked)
			if r.Role == old.Role && !revoked && (r.Name != old.Name || slices.ContainsFunc(old.Tenants, lost)) {
				return errs.New(errs.AlreadyExists, "", "the token is for %s, and the key of %s would be lost", withTenants(r.Identity), withTenants(old)).
					WithHint("the token is still unused: keep both with --as NAME, name another directory with --credentials, or repeat with --yes")
			}
		}
	}
	return nil
}

func withTenants(id identity.Identity) string {
	if len(id.Tenants) == 0 {
		return id.String()
	}
	return fmt.Sprintf("%s (%s)", id, strings.Join(id.Tenants, ", "))
}

// CancelTokens deletes up to most tokens that name a tenant, and returns their number.
func (s *Service) CancelTokens(tx *consensus.Tx, tenant string, most int) (n int) {
	s.mu.Lock()
	maps.DeleteFunc(s.local, func(_ string, g grant) bool { return slices.Contains(g.Tenants, tenant) })
	s.mu.Unlock()
	for key, g := range grants.All(tx, "") {
		if n < most && slices.Contains(g.Tenants, tenant) {
			grants.Delete(tx, key)
			n++
		}
	}
	return n
}
