package client

import (
	"cmp"
	"context"

	"strake/client/admin"
	"strake/client/internal/session"
	"strake/internal/layout"
)

// These types are used by the administrative methods that Cell embeds from [admin.Client]. Package
// [strake/client/admin] documents their fields, as in `go doc strake/client/admin.ServerInfo`.
type (
	Access          = admin.Access
	DrainOptions    = admin.DrainOptions
	GeometryOptions = admin.GeometryOptions
	AuditEntry      = admin.AuditEntry
	AuditQuery      = admin.AuditQuery
	BlockedOn       = admin.BlockedOn
	Calibration     = admin.Calibration
	ClassFigures    = admin.ClassFigures
	DeviceCapacity  = admin.DeviceCapacity
	CellChange      = admin.CellChange
	CellSettings    = admin.CellSettings
	DeviceChange    = admin.DeviceChange
	DeviceFigures   = admin.DeviceFigures
	DeviceFill      = admin.DeviceFill
	DeviceInfo      = admin.DeviceInfo
	Enforcement     = admin.Enforcement
	Slowdown        = admin.Slowdown
	Event           = admin.Event
	Explanation     = admin.Explanation
	Finding         = admin.Finding
	Loss            = admin.Loss
	MemberStatus    = admin.MemberStatus
	MoveOptions     = admin.MoveOptions
	OpenReport      = admin.OpenReport
	RebalanceChange = admin.RebalanceChange
	RebalanceInfo   = admin.RebalanceInfo
	RebuildInfo     = admin.RebuildInfo
	SLOFigures      = admin.SLOFigures
	ScrubFinding    = admin.ScrubFinding
	ScrubInfo       = admin.ScrubInfo
	ServerFigures   = admin.ServerFigures
	ServerInfo      = admin.ServerInfo
	TenantCharge    = admin.TenantCharge
	TenantChange    = admin.TenantChange
	TenantInfo      = admin.TenantInfo
	VolumeFigures   = admin.VolumeFigures
	TierStatus      = admin.TierStatus
)

// The values of DeviceChange and RebalanceChange.
const (
	DrainDevices   = admin.DrainDevices
	UndrainDevices = admin.UndrainDevices
	RemoveDevices  = admin.RemoveDevices
	RemoveAtRisk   = admin.RemoveAtRisk
	StartRebalance = admin.StartRebalance
	StopRebalance  = admin.StopRebalance
)

// CheckQuorum helps to explain why a cell is unavailable. It asks each metadata server of
// cfg.Addresses once, and returns an error of kind ErrUnavailable if some of them answer
// and none knows a leader. In every other case it returns nil, including when no server
// answers, because the addresses may be wrong.
func CheckQuorum(ctx context.Context, cfg Config) error {
	cfg, _ = cfg.withCredentials() // without them, no server answers
	return session.CheckQuorum(ctx, cfg.Addresses, cfg.policy())
}

// truncate is the step of shrinking a volume that needs a writer; see admin.New.
func (c *Cell) truncate(ctx context.Context, n layout.VolumeName, size int64, resize func(session.Lease) error) (err error) {
	v, err := c.Open(ctx, n.String(), OpenOptions{Write: true})
	if err != nil {
		return err
	}
	defer func() { err = cmp.Or(err, v.CloseContext(ctx)) }()
	if beyond := v.Size() - size; beyond > 0 {
		if err := v.Discard(ctx, size, beyond); err != nil {
			return err
		}
		if err := v.Flush(ctx); err != nil {
			return err
		}
	}
	return resize(v.h.Writer.Lease())
}
