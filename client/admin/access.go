package admin

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/proto/pb"
)

// Access is a certificate, or an unused token for one.
type Access struct {
	Kind     string    `json:"kind"` // certificate or token
	ID       string    `json:"id"`   // the certificate's key ID, or the token's ID
	Name     string    `json:"name"` // ROLE/NAME; a token may have several roles, and * for a name
	Tenants  []string  `json:"tenants"`
	ReadOnly bool      `json:"read_only"`
	Until    time.Time `json:"until,omitzero"` // when the access ends, regardless of renewals
	Expires  time.Time `json:"expires"`
	LastUsed time.Time `json:"last_used,omitzero"` // may be up to an hour too old after a leader change
	// State is valid, unused (a token), not-renewed (since a rotation of the CA began), or why it no longer works:
	// revoked, ended, expired, tenant-removed or missed-rotation.
	State string `json:"state"`
	// Creator identifies who created the token. For a certificate, it is the creator of the token that was
	// exchanged for it. For a user of an agent, it is the node.
	Creator string `json:"creator,omitempty"`
}

// Works reports whether the certificate or token currently grants access.
func (a Access) Works() bool {
	return a.State == "valid" || a.State == "unused" || a.State == "not-renewed"
}

// Access lists the unused tokens, and the certificates that the cell has issued or seen in use. A caller that acts for
// a tenant gets only the entries with access to that tenant, excluding those of administrators. Error:
// ErrUnauthenticated in a cell without TLS.
func (c *Client) Access(ctx context.Context) (list []Access, _ error) {
	for after, more := "", true; more; more = after != "" {
		r, err := pb.NewAccessClient(c.session.Conn.Leader()).ListAccess(ctx, &pb.ListAccessRequest{After: after})
		if err != nil {
			return nil, errs.Wrap(err, "list who has access")
		}
		for _, g := range r.Grants {
			a := Access{Kind: "certificate", ID: g.Id, Name: g.Name, Tenants: append([]string{}, g.Tenants...), ReadOnly: g.ReadOnly, Until: unixTime(g.UntilUnix),
				Expires: unixTime(g.ExpiresUnix), LastUsed: unixTime(g.LastUsedUnix), State: g.State, Creator: g.Creator}
			if g.Token {
				a.Kind = "token"
			}
			list = append(list, a)
		}
		after = r.Next
	}
	return list, nil
}

// CancelToken cancels an unused token by its ID. Errors: ErrNotFound, ErrConflict if it has been used.
func (c *Client) CancelToken(ctx context.Context, id string) error {
	_, err := pb.NewAccessClient(c.session.Conn.Leader()).CancelJoinToken(ctx, &pb.CancelJoinTokenRequest{Command: c.session.NewCommand(), Grant: id})
	return errs.Wrap(err, "cancel token %s", id)
}
