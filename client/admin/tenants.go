package admin

import (
	"context"

	"google.golang.org/grpc"

	"strake/internal/errs"
	"strake/proto/pb"
)

// AllTenants in the recipients of a shared tag stands for every tenant.
const AllTenants = "_all"

// TenantInfo has a tenant's settings, in which zero means no limit, and its usage.
type TenantInfo struct {
	Name         string   `json:"name"`
	QuotaBytes   uint64   `json:"quota_bytes"` // limits Bytes
	QuotaVolumes uint64   `json:"quota_volumes"`
	Limit        Rate     `json:"limit"`   // over all devices and classes, including parity
	Classes      []string `json:"classes"` // the classes that the tenant may use, its default first; empty means all

	Volumes        uint64 `json:"volumes"`
	Bytes          uint64 `json:"bytes"` // the sum of the volumes' sizes
	RemovedVolumes uint64 `json:"removed_volumes"`
	StoredBytes    uint64 `json:"stored_bytes"` // including parity, snapshots and removed volumes

	// QuotaStored limits Charged. Unlike the default limit, it also stops writes. A tenant that has reached
	// StoredLimit gets no new volumes, snapshots or imports. StoredLimit is QuotaStored if that is set, and
	// otherwise 4 times QuotaBytes.
	QuotaStored uint64       `json:"quota_stored_bytes"`
	StoredLimit uint64       `json:"stored_limit_bytes"`
	Charged     TenantCharge `json:"charged"`

	// QuotaBandwidth is the percentage of the capacity that its jobs may reserve. If it is 0, the tenant
	// may reserve half of the capacity that other tenants have not reserved, and an administrator may
	// reserve any amount for it.
	QuotaBandwidth uint32 `json:"quota_bandwidth_percent"`
	// Geometries lists the geometries that the tenant may give its volumes, such as 4+2, its default first.
	// Empty allows all.
	Geometries []string `json:"geometries,omitempty"`
	// Served is the tenant's current rate at the chunk servers, with parity and cache hits.
	Served Rate `json:"served,omitzero"`
}

// TenantCharge breaks a tenant's stored bytes down by what uses them, including parity. It leaves out garbage.
type TenantCharge struct {
	Total       uint64 `json:"total_bytes"`
	Live        uint64 `json:"live_bytes"`
	Snapshots   uint64 `json:"snapshot_bytes"`
	Removed     uint64 `json:"removed_bytes"`
	Checkpoints uint64 `json:"checkpoint_bytes"`
}

// TenantChange sets the settings that are not nil. Zero, or an empty list, removes a limit.
type TenantChange struct {
	QuotaBytes, QuotaVolumes *uint64
	LimitBytes, LimitOps     *int64 // per second
	Classes                  *[]string
	QuotaStored              *uint64
	QuotaBandwidth           *uint32 // percent
	Geometries               *[]string
}

// callTenants sends a request to the metadata leader's Tenants service.
func callTenants[Q, R any](ctx context.Context, c *Client, op string,
	method func(pb.TenantsClient, context.Context, Q, ...grpc.CallOption) (R, error), request Q) (R, error) {
	defer c.session.BeginWait(op, "the metadata leader has not answered yet")()
	reply, err := method(pb.NewTenantsClient(c.session.Conn.Leader()), ctx, request)
	return reply, errs.Wrap(err, "%s", op)
}

func (c *Client) changeRequest(name string, change TenantChange) *pb.SetTenantRequest {
	r := &pb.SetTenantRequest{Command: c.session.NewCommand(), Tenant: name, QuotaBytes: change.QuotaBytes, QuotaVolumes: change.QuotaVolumes,
		LimitBytes: change.LimitBytes, LimitOps: change.LimitOps, QuotaStored: change.QuotaStored, QuotaBandwidth: change.QuotaBandwidth}
	if change.Geometries != nil {
		r.Geometries = &pb.ClassNames{Names: *change.Geometries}
	}
	if change.Classes != nil {
		r.Classes = &pb.ClassNames{Names: *change.Classes}
	}
	return r
}

// CreateTenant creates a tenant, or adopts one that so far exists only in the names of volumes.
// Errors: ErrInvalidArgument, ErrExists, ErrNotFound for a class.
func (c *Client) CreateTenant(ctx context.Context, name string, settings TenantChange) (TenantInfo, error) {
	r, err := callTenants(ctx, c, "create tenant "+name, pb.TenantsClient.CreateTenant, c.changeRequest(name, settings))
	return tenantInfo(r), err
}

// SetTenant changes a tenant's settings. A quota below the current usage leaves existing volumes in place,
// but refuses further growth. Errors: ErrInvalidArgument, ErrNotFound.
func (c *Client) SetTenant(ctx context.Context, name string, change TenantChange) (TenantInfo, error) {
	r, err := callTenants(ctx, c, "set tenant "+name, pb.TenantsClient.SetTenant, c.changeRequest(name, change))
	return tenantInfo(r), err
}

// LookUpTenant describes a tenant. Error: ErrNotFound.
func (c *Client) LookUpTenant(ctx context.Context, name string) (TenantInfo, error) {
	r, err := callTenants(ctx, c, "look up tenant "+name, pb.TenantsClient.GetTenant, &pb.GetTenantRequest{Tenant: name})
	return tenantInfo(r), err
}

// Tenants lists the tenants by name. A caller that is confined to a tenant sees only that one.
func (c *Client) Tenants(ctx context.Context) (list []TenantInfo, err error) {
	r, err := callTenants(ctx, c, "list tenants", pb.TenantsClient.ListTenants, &pb.ListTenantsRequest{})
	for _, t := range r.GetTenants() {
		list = append(list, tenantInfo(t))
	}
	return list, err
}

// RemoveTenant removes a tenant with its reservations, join tokens and shares. Its certificates
// are refused from then on, even if the name is used again.
// Errors: ErrNotFound, ErrBusy while it has volumes, even removed ones.
func (c *Client) RemoveTenant(ctx context.Context, name string) error {
	_, err := callTenants(ctx, c, "remove tenant "+name, pb.TenantsClient.RemoveTenant, &pb.RemoveTenantRequest{Command: c.session.NewCommand(), Tenant: name})
	return err
}

func tenantInfo(t *pb.Tenant) TenantInfo {
	c := TenantCharge{Live: t.GetStoredLive(), Snapshots: t.GetStoredSnapshots(), Removed: t.GetStoredRemoved(), Checkpoints: t.GetStoredCheckpoints()}
	c.Total = c.Live + c.Snapshots + c.Removed + c.Checkpoints
	return TenantInfo{Name: t.GetName(), QuotaBytes: t.GetQuotaBytes(), QuotaVolumes: t.GetQuotaVolumes(), Limit: rateFromPB(t.GetLimit()),
		Classes: append([]string{}, t.GetClasses()...), Volumes: t.GetVolumes(), Bytes: t.GetBytes(), RemovedVolumes: t.GetRemovedVolumes(), StoredBytes: t.GetStoredBytes(),
		QuotaStored: t.GetQuotaStored(), StoredLimit: t.GetStoredLimit(), Charged: c, QuotaBandwidth: t.GetQuotaBandwidth(), Geometries: t.GetGeometries(),
		Served: rateFromPB(t.GetServed())}
}

// SharedTag is a tag that other tenants may read and clone.
type SharedTag struct {
	Tag  SnapshotInfo `json:"tag"`
	With []string     `json:"with"` // a recipient sees only itself
}

// ShareTag lets tenants read and clone a tag. Unlike Cell.ShareTag, it does not check for earlier data in the
// tag's segments. Errors: ErrNotFound, ErrInvalidArgument, ErrTooLarge.
func (c *Client) ShareTag(ctx context.Context, name string, tenants ...string) (SharedTag, error) {
	return c.share(ctx, "share tag "+name, name, tenants, false)
}

// UnshareTag takes a tag back from some tenants, or from all if none is given. Their clones and
// open handles keep working. Errors: ErrNotFound, ErrConflict if it is shared with AllTenants.
func (c *Client) UnshareTag(ctx context.Context, name string, tenants ...string) (SharedTag, error) {
	return c.share(ctx, "unshare tag "+name, name, tenants, true)
}

func (c *Client) share(ctx context.Context, op, name string, tenants []string, unshare bool) (SharedTag, error) {
	n, err := c.tags.Resolve(ctx, op, name)
	if err != nil {
		return SharedTag{}, err
	}
	request := &pb.ShareTagRequest{Command: c.session.NewCommand(), Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot, With: tenants, Unshare: unshare}
	r, err := callTenants(ctx, c, op, pb.TenantsClient.ShareTag, request)
	return c.sharedTag(r), err
}

// SharedTags lists the tags that the caller shares, and those that are shared with it.
func (c *Client) SharedTags(ctx context.Context) (list []SharedTag, err error) {
	r, err := callTenants(ctx, c, "list shared tags", pb.TenantsClient.ListSharedTags, &pb.ListSharedTagsRequest{})
	for _, t := range r.GetTags() {
		list = append(list, c.sharedTag(t))
	}
	return list, err
}

func (c *Client) sharedTag(t *pb.SharedTag) SharedTag {
	return SharedTag{Tag: c.snapshotInfo(t.GetTag()), With: append([]string{}, t.GetWith()...)}
}
