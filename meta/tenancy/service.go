package tenancy

import (
	"context"
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/audit"
	"strake/meta/consensus"
	"strake/meta/space"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Service implements pb.TenantsServer.
type Service struct {
	pb.UnimplementedTenantsServer
	store   *consensus.Store
	audit   *audit.Log
	garbage space.Garbage
	traffic Traffic

	cancelTokens Sweeper

	// FilesHeld returns the size of a tenant's file data that only snapshots reference, which the metadata
	// alone counts as live. It may be nil, and is set before the first call.
	FilesHeld func(tenant string) uint64
}

// Traffic returns the rate that each tenant gets now.
type Traffic func() map[layout.TenantID]qos.Rate

// NewService returns a Service.
func NewService(store *consensus.Store, log *audit.Log, garbage space.Garbage, traffic Traffic, cancelTokens Sweeper) *Service {
	return &Service{store: store, audit: log, garbage: garbage, traffic: traffic, cancelTokens: cancelTokens}
}

func errNoTenant(name string) error {
	return errs.New(errs.NotFound, "", "there is no tenant %.63s", name).WithHint("`strake tenant ls` lists them")
}

// exists reports whether a tenant was created, or has volumes.
func exists(view *state.View, name string) bool {
	if record, ok := state.Tenants.Get(view, name); ok {
		return !record.Removed
	}
	return name == layout.DefaultTenant || view.Usage(name) != state.Usage{}
}

// All describes the tenants that exist, by name.
func All(view *state.View, garbage space.Garbage) (list []*pb.Tenant) {
	accounts := space.Accounts(view, garbage)
	names := []string{layout.DefaultTenant}
	for name := range state.Tenants.All(view, "") {
		names = append(names, name)
	}
	for name := range view.Usages() {
		names = append(names, name)
	}
	slices.Sort(names)
	for _, name := range slices.Compact(names) {
		if exists(view, name) {
			list = append(list, describe(view, name, accounts[name]))
		}
	}
	return list
}

func (s *Service) describe(view *state.View, name string) *pb.Tenant {
	return s.withTraffic(describe(view, name, space.AccountOf(view, name, s.garbage)))[0]
}

func (s *Service) withTraffic(list ...*pb.Tenant) []*pb.Tenant {
	rates := s.traffic()
	for _, t := range list {
		t.Served = wire.RateOut(rates[layout.TenantOf(t.Name)])
		if s.FilesHeld != nil {
			held := min(s.FilesHeld(t.Name), t.StoredLive)
			t.StoredLive, t.StoredSnapshots = t.StoredLive-held, t.StoredSnapshots+held
		}
	}
	return list
}

func describe(view *state.View, name string, a space.Account) *pb.Tenant {
	r, _ := state.Tenants.Get(view, name)
	u := view.Usage(name)
	return &pb.Tenant{Name: name, QuotaBytes: r.QuotaBytes, QuotaVolumes: r.QuotaVolumes, Limit: wire.RateOut(r.Limit()), Classes: r.Classes, Geometries: geometryNames(r.Geometries),
		Volumes: u.Volumes, Bytes: u.Bytes, RemovedVolumes: u.Removed, StoredBytes: u.StoredBytes,
		QuotaBandwidth: r.QuotaBandwidth, QuotaStored: r.QuotaStored, StoredLimit: space.StoredLimit(r),
		StoredLive: a.Live, StoredSnapshots: a.Snapshots, StoredRemoved: a.Removed, StoredCheckpoints: a.Checkpoints}
}

// GetTenant implements pb.TenantsServer.
func (s *Service) GetTenant(ctx context.Context, r *pb.GetTenantRequest) (*pb.Tenant, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	if Of(ctx) == "" && !exists(view, r.GetTenant()) {
		return nil, errNoTenant(r.GetTenant())
	}
	return s.describe(view, r.GetTenant()), nil
}

// ListTenants implements pb.TenantsServer.
func (s *Service) ListTenants(ctx context.Context, _ *pb.ListTenantsRequest) (*pb.ListTenantsReply, error) {
	view, err := s.store.Read(ctx)
	if err != nil {
		return nil, err
	}
	if name := Of(ctx); name != "" {
		return &pb.ListTenantsReply{Tenants: []*pb.Tenant{s.describe(view, name)}}, nil
	}
	return &pb.ListTenantsReply{Tenants: s.withTraffic(All(view, s.garbage)...)}, nil
}

// CreateTenant implements pb.TenantsServer.
func (s *Service) CreateTenant(ctx context.Context, r *pb.SetTenantRequest) (*pb.Tenant, error) {
	if err := s.cleanUp(ctx, r.GetTenant(), s.backfillRemovalTime, leaveShares); err != nil {
		return nil, err
	}
	if hasCertificate(ctx) {
		if err := forgetShares(ctx, s.store, r.GetTenant()); err != nil {
			return nil, err
		}
	}
	return s.set(ctx, r, func(view *state.View) error {
		if record, ok := state.Tenants.Get(view, r.GetTenant()); ok && !record.Removed {
			return errs.New(errs.AlreadyExists, "", "it already exists").WithHint("change it with `strake tenant set %s`", r.GetTenant())
		}
		return nil
	})
}

// SetTenant implements pb.TenantsServer.
func (s *Service) SetTenant(ctx context.Context, r *pb.SetTenantRequest) (*pb.Tenant, error) {
	return s.set(ctx, r, func(view *state.View) error {
		if !exists(view, r.GetTenant()) {
			return errNoTenant(r.GetTenant())
		}
		return nil
	})
}

func (s *Service) set(ctx context.Context, r *pb.SetTenantRequest, check func(*state.View) error) (*pb.Tenant, error) {
	name := r.GetTenant()
	if err := checkName(name); err != nil {
		return nil, err
	}
	err := s.store.Update(ctx, state.CommandID(r.GetCommand()), func(tx *consensus.Tx) error {
		if err := check(tx.View); err != nil {
			return err
		}
		record, _ := state.Tenants.Get(tx, name)
		if err := change(tx.View, &record, r); err != nil {
			return err
		}
		state.Tenants.Put(tx, name, record)
		return checkRoom(tx.View, name, record)
	})
	if err != nil {
		return nil, err
	}
	return s.describe(s.store.View(), name), nil
}

// change applies the fields that a request has.
func change(view *state.View, record *state.Tenant, r *pb.SetTenantRequest) error {
	record.Removed = false
	assign(&record.QuotaBytes, r.QuotaBytes)
	assign(&record.QuotaStored, r.QuotaStored)
	if quota := r.GetQuotaStored(); quota > 0 {
		if reserved := space.ReservedBy(view, r.GetTenant()); quota < reserved {
			return errs.New(errs.Conflict, "", "its volumes have reserved %s with parity, which is more than %s", layout.SizeText(reserved), layout.SizeText(quota)).
				WithHint("end reservations first: strake volume set NAME --reserve-space=false")
		}
	}
	assign(&record.QuotaBandwidth, r.QuotaBandwidth)
	if record.QuotaBandwidth > 100 {
		return errs.New(errs.InvalidArgument, "", "a bandwidth quota is at most 100 %%, not %d %%", record.QuotaBandwidth)
	}
	assign(&record.QuotaVolumes, r.QuotaVolumes)
	assign(&record.LimitBytes, r.LimitBytes)
	assign(&record.LimitOps, r.LimitOps)
	if r.Classes != nil {
		record.Classes = nil
	}
	for _, name := range r.GetClasses().GetNames() {
		if _, err := view.ClassByName(name); err != nil {
			return err
		}
		if !slices.Contains(record.Classes, name) {
			record.Classes = append(record.Classes, name)
		}
	}
	if r.Geometries != nil {
		record.Geometries = nil
	}
	for _, name := range r.GetGeometries().GetNames() {
		g, err := layout.ParseGeometry(name)
		if err != nil {
			return errs.As(err, errs.InvalidArgument, "")
		}
		if !slices.Contains(record.Geometries, g) {
			record.Geometries = append(record.Geometries, g)
		}
	}
	params := qos.Params{Weight: qos.DefaultWeight, Limit: record.Limit()}
	if err := params.Check(); err != nil {
		return err
	}
	return params.CheckLimit()
}

func assign[T any](to, from *T) {
	if from != nil {
		*to = *from
	}
}

// checkRoom refuses a record that would exceed the limits on the number of tenants, or whose name hashes to
// the number of another tenant.
func checkRoom(view *state.View, name string, record state.Tenant) error {
	var others, limited int
	for other, r := range state.Tenants.All(view, "") {
		if other == name {
			continue
		}
		others++
		if !r.Limit().IsZero() {
			limited++
		}
		if !r.Removed && layout.TenantOf(other) == layout.TenantOf(name) {
			return errs.New(errs.Conflict, "", "its name hashes to the same number as %s, so they would share rate limits", other).WithHint("choose another name")
		}
	}
	if others >= state.MaxTenants || limited >= state.MaxLimitedTenants && !record.Limit().IsZero() {
		return errs.New(errs.TooLarge, "", "a cell can have %d tenants, %d of them with rate limits", state.MaxTenants, state.MaxLimitedTenants)
	}
	return nil
}

// ListAudit implements pb.TenantsServer.
func (s *Service) ListAudit(ctx context.Context, r *pb.ListAuditRequest) (*pb.ListAuditReply, error) {
	return s.audit.List(ctx, r, removedAt(s.store.View(), Of(ctx)))
}
