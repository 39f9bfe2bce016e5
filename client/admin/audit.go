package admin

import (
	"context"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// AuditEntry is an administrative call, or a call that was refused.
type AuditEntry struct {
	ID        uint64    `json:"id"` // increases with each entry
	At        time.Time `json:"at"`
	Caller    string    `json:"caller"`           // ROLE/NAME from the caller's certificate
	Tenant    string    `json:"tenant,omitempty"` // the tenant that the caller was confined to
	From      string    `json:"from"`             // the caller's host
	Call      string    `json:"call"`
	Arguments string    `json:"arguments"`
	Result    string    `json:"result"` // "ok", or the kind of the error
	Error     string    `json:"error,omitempty"`
	Skipped   uint64    `json:"skipped,omitempty"` // earlier failed calls of this tenant or role that were not recorded
}

// AuditQuery selects entries of the audit log.
type AuditQuery struct {
	Tenant string // only calls that were made as this tenant or concern it
	Failed bool   // only calls that failed or were refused
	After  uint64 // the entries after this ID; 0 means the newest
	Most   uint32 // at most 1000, which is the default

	Since, Until time.Time
	User         string // ROLE/NAME, or NAME in any role
	Volume       string // TENANT/VOLUME
}

// Audit returns entries of the audit log, oldest first. A caller that is confined to a tenant
// sees only the entries that concern that tenant. Error: ErrVersion if an upgraded cell does not record
// calls yet.
func (c *Client) Audit(ctx context.Context, q AuditQuery) (list []AuditEntry, err error) {
	const op = "read the audit log"
	r, err := callTenants(ctx, c, op, pb.TenantsClient.ListAudit, &pb.ListAuditRequest{Tenant: q.Tenant, Failed: q.Failed, After: q.After, Most: q.Most,
		SinceUnixMs: max(q.Since.UnixMilli(), 0), UntilUnixMs: max(q.Until.UnixMilli(), 0), User: q.User, Volume: q.Volume})
	if r.GetOff() {
		return nil, errs.New(errs.Version, op, "the cell does not record calls yet, so that its upgrade can still be rolled back").
			WithHint("it starts with the move to TLS, or with `strake tenant create default`")
	}
	for _, e := range r.GetEntries() {
		list = append(list, AuditEntry{ID: e.Id, At: time.UnixMilli(int64(e.AtUnixMs)).UTC(), Caller: e.Caller, Tenant: e.Tenant, From: e.From,
			Call: e.Call, Arguments: e.Arguments, Result: e.Result, Error: e.Error, Skipped: e.Skipped})
	}
	return list, err
}

// OpenReport describes, for the audit log, an open that the metadata service cannot see itself.
type OpenReport struct {
	Volume string // [tenant/]name of a volume or a file system
	ID     uint64 // the volume's ID, as an alternative to its name
	Write  bool
	Via    string // the access method, such as mount or nbd
	// User is the ROLE/NAME of the client that a server has admitted, and Host its address. If they are
	// empty, the caller itself opened the volume.
	User, Host string
	// Certificate is that client's chain in PEM. With it, the client appears in the list of who has access.
	Certificate []byte
}

// ReportOpen records an open. It is for strake's own mounts and gateways.
func (c *Client) ReportOpen(ctx context.Context, o OpenReport) error {
	const op = "record an open in the audit log"
	r := &pb.OpenReport{Id: o.ID, Via: o.Via, User: o.User, Host: o.Host, Certificate: o.Certificate}
	if o.ID == 0 {
		n, err := layout.ParseVolumeNameIn(c.session.Tenant, o.Volume)
		if err != nil {
			return errs.As(err, errs.InvalidArgument, op)
		}
		r.Tenant, r.Volume = n.Tenant, n.Volume
	}
	report := c.witness().OpenForReading
	if o.Write {
		report = c.witness().OpenForWriting
	}
	_, err := report(ctx, r)
	return errs.Wrap(err, op)
}

func (c *Client) witness() pb.WitnessClient {
	return pb.NewWitnessClient(c.session.Conn.Leader())
}
