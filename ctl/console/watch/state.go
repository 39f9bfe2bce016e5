package watch

import (
	"time"

	"strake/client"
	"strake/client/checkpoint"
	"strake/ctl/activity"
	"strake/internal/errs"
)

// State is what a Watcher knows of its cell.
type State struct {
	Tenant      string // the tenant that the credentials are confined to, or empty
	Status      Reading[client.CellStatus]
	Servers     Reading[[]client.ServerInfo]
	Load        Reading[Load]
	Jobs        Reading[Jobs]
	Volumes     Reading[[]client.VolumeInfo]
	FileSystems Reading[[]client.FileSystemInfo]
	Rebuild     Reading[client.RebuildInfo]
	Rebalance   Reading[client.RebalanceInfo]
	Scrub       Reading[[]client.ScrubInfo]
	Events      Reading[[]client.Event] // newest first
	Tenants     Reading[[]client.TenantInfo]
	Policies    Reading[[]client.Policy]
	Standbys    Reading[activity.Standbys]
	Access      Reading[[]client.Access]     // as of the last call of Watcher.Access
	Audit       Reading[[]client.AuditEntry] // newest first
	Checkpoints Reading[[]checkpoint.Info]   // as of the last call of Watcher.Checkpoints
}

// Jobs are the cell's reservations, and the capacity that they are admitted against.
type Jobs struct {
	List     []client.Reservation
	Capacity client.Rate
}

// Reading is the latest answer to one request.
type Reading[T any] struct {
	Value T
	At    time.Time // when Value was read; zero means never
	Err   error     // error of the latest attempt; a failed attempt leaves Value unchanged
}

// Known reports whether Value was ever read.
func (r Reading[T]) Known() bool { return !r.At.IsZero() }

// Denied reports whether the credentials lack the right to read the value.
func (r Reading[T]) Denied() bool { return denied(r.Err) }

// NeedsTLS reports whether the value is unavailable because the cell does not use TLS.
func (r Reading[T]) NeedsTLS() bool { return errs.ReasonOf(r.Err) == errs.NeedsTLS }

func denied(err error) bool { return errs.KindOf(err) == errs.PermissionDenied }

func (r *Reading[T]) update(value T, err error) {
	r.Err = err
	if err == nil {
		r.Value, r.At = value, time.Now()
	}
}
