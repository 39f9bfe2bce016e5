package identity

import (
	"context"
	"crypto/x509"
	"fmt"
	"net/url"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
)

// Role is the kind of a peer. Roles are bits, so a Role also holds a set of them.
type Role uint8

const (
	Meta    Role = 1 << iota // a metadata server
	Chunk                    // a chunk server; it recovers and cleans every tenant's volumes
	Admin                    // an administrator
	Client                   // a client of one tenant
	Node                     // a GPU node or gateway, which acts for the tenants that it names
	Monitor                  // reads metrics
	// Insecure is a peer without TLS in a cell that permits that. It has every right.
	Insecure

	Anonymous Role = 0 // a peer that has not proved who it is
	// Servers are the roles that others dial.
	Servers = Meta | Chunk
)

var roleNames = []string{"meta", "chunk", "admin", "client", "node", "monitor", "insecure"}

// RoleNames returns the roles that a certificate can have.
func RoleNames() []string { return slices.Clone(roleNames[:len(roleNames)-1]) }

// ParseRole parses a role that a certificate can have. Error: InvalidArgument.
func ParseRole(s string) (Role, error) {
	known := RoleNames()
	i := slices.Index(known, strings.ToLower(strings.TrimSpace(s)))
	if i < 0 {
		return 0, errs.New(errs.InvalidArgument, "", "unknown role %q", s).WithHint("the roles are %s", strings.Join(known, ", "))
	}
	return 1 << i, nil
}

// ParseRoles parses a set of at least one role. Error: InvalidArgument.
func ParseRoles(names []string) (set Role, err error) {
	if len(names) == 0 {
		return ParseRole("")
	}
	for _, name := range names {
		role, err := ParseRole(name)
		if err != nil {
			return 0, err
		}
		set |= role
	}
	return set, nil
}

// Each returns the roles of a set.
func (r Role) Each() (list []Role) {
	for i := range roleNames {
		if r&(1<<i) != 0 {
			list = append(list, 1<<i)
		}
	}
	return list
}

// String returns the role's name, or the names of a set.
func (r Role) String() string {
	var names []string
	for i, name := range roleNames {
		if r&(1<<i) != 0 {
			names = append(names, name)
		}
	}
	if names == nil {
		return "anonymous"
	}
	return strings.Join(names, " or ")
}

const (
	// AllTenants in a node's tenants lets it act for every tenant. No tenant has this name.
	AllTenants = "_all"
	// MaxTenants bounds the tenants in one certificate, so that a handshake stays small.
	MaxTenants = 64

	// AnyHost among a certificate's DNS names makes it valid at every address. Outside clients,
	// which insist on a name, can ask for this one.
	AnyHost = "any.strake.invalid"

	scheme = "spiffe"
)

// Identity is who a peer is. The zero value is anonymous.
type Identity struct {
	Domain  string // the trust domain, shared by all certificates of a cell
	Role    Role
	Name    string   // of the host or person
	Tenants []string // one for a Client, one or more for a Node, none otherwise
	Limits
}

// Unrestricted is a peer of a cell that runs without TLS.
func Unrestricted() Identity { return Identity{Role: Insecure} }

// Is reports whether the identity has one of the roles, or is unrestricted.
func (id Identity) Is(roles Role) bool { return id.Role&(roles|Insecure) != 0 }

// ActsForAll reports whether the identity may use the volumes of every tenant.
func (id Identity) ActsForAll() bool {
	return id.Is(Meta|Chunk|Admin) || id.Role == Node && slices.Contains(id.Tenants, AllTenants)
}

// ActsFor reports whether the identity may use a tenant's volumes.
func (id Identity) ActsFor(tenant string) bool {
	return id.ActsForAll() || id.Is(Client|Node) && slices.Contains(id.Tenants, tenant)
}

// String returns ROLE/NAME, or only the role for a peer without a certificate.
func (id Identity) String() string {
	if id.Name == "" {
		return id.Role.String()
	}
	return id.Role.String() + "/" + id.Name
}

// URI returns the identity as a certificate holds it.
func (id Identity) URI() *url.URL {
	return &url.URL{Scheme: scheme, Host: id.Domain, Path: "/" + strings.Join(slices.Concat([]string{id.String()}, id.Tenants, id.marks()), "/")}
}

// Check refuses an identity that no certificate may have. Error: InvalidArgument.
func (id Identity) Check() error {
	return errs.As(id.check(), errs.InvalidArgument, "")
}

func (id Identity) check() error {
	if _, err := ParseRole(id.Role.String()); err != nil {
		return err
	}
	if err := layout.CheckName("trust domain", id.Domain); err != nil {
		return err
	}
	if err := layout.CheckName("the certificate's", id.Name); err != nil {
		return err
	}
	switch n := len(id.Tenants); {
	case id.Role == Client && n != 1:
		return fmt.Errorf("a client has exactly one tenant, not %d", n)
	case id.Role == Node && (n == 0 || n > MaxTenants):
		return fmt.Errorf("a node has 1 to %d tenants or %s, not %d", MaxTenants, AllTenants, n)
	case !id.Is(Client|Node) && n > 0:
		return fmt.Errorf("the role %s has no tenants", id.Role)
	}
	for _, tenant := range id.Tenants {
		if err := layout.CheckName("tenant", tenant); err != nil && (tenant != AllTenants || id.Role != Node) {
			return err
		}
	}
	return id.checkLimits()
}

// Parse parses spiffe://DOMAIN/ROLE/NAME[/TENANT...][/LIMIT...]. Error: InvalidArgument.
func Parse(uri string) (Identity, error) {
	rest, ok := strings.CutPrefix(uri, scheme+"://")
	parts := strings.Split(rest, "/")
	if !ok || len(parts) < 3 {
		return Identity{}, errs.New(errs.InvalidArgument, "", "%.200q is not %s://DOMAIN/ROLE/NAME[/TENANT...]", uri, scheme)
	}
	role, err := ParseRole(parts[1])
	if err != nil {
		return Identity{}, err
	}
	id := Identity{Domain: parts[0], Role: role, Name: parts[2]}
	id.Tenants, id.Limits = cutLimits(parts[3:])
	if err := id.Check(); err != nil {
		return Identity{}, err
	}
	return id, nil
}

// Of returns the identity that a certificate claims. It verifies nothing.
func Of(cert *x509.Certificate) (Identity, error) {
	if len(cert.URIs) != 1 {
		return Identity{}, errs.New(errs.InvalidArgument, "", "the certificate has %d URI SANs, want one: %s://DOMAIN/ROLE/NAME[/TENANT...]", len(cert.URIs), scheme)
	}
	return Parse(cert.URIs[0].String())
}

const (
	// CAPrefix begins the common name of the CAs that strake creates.
	CAPrefix = "strake CA "
	// SponsorPrefix marks the organizational units that Sponsor returns.
	SponsorPrefix = "via "
)

// BuiltIn reports whether a certificate claims to come from a CA that strake created.
func BuiltIn(cert *x509.Certificate) bool { return strings.HasPrefix(cert.Issuer.CommonName, CAPrefix) }

// Sponsor returns the name and key ID of the node whose agent got a certificate for a local
// user. Revoking either revokes the certificate. Other certificates have none.
func Sponsor(cert *x509.Certificate) (subjects []string) {
	for _, unit := range cert.Subject.OrganizationalUnit {
		if subject, ok := strings.CutPrefix(unit, SponsorPrefix); ok && BuiltIn(cert) {
			subjects = append(subjects, subject)
		}
	}
	return subjects
}

type contextKey struct{}

// NewContext returns a context whose calls are made by id.
func NewContext(ctx context.Context, id Identity) context.Context {
	return context.WithValue(ctx, contextKey{}, id)
}

// FromContext returns the caller of a gRPC handler. A call that did not come over the
// network, but from within the process, is unrestricted.
func FromContext(ctx context.Context) Identity {
	if id, ok := ctx.Value(contextKey{}).(Identity); ok {
		return id
	}
	return Unrestricted()
}
