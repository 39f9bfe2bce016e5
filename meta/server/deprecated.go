package server

import (
	"strake/internal/layout"
	"strake/meta/internal/repair"
	"strake/meta/internal/session"
	"strake/meta/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// The names in this file were exported for the simulator, which now runs the whole Server.

// Moves is the budget for moves after a timeout.
//
// Deprecated: Server.RequestMove applies it.
type Moves struct{ session.MoveBudget }

// Reports remembers the shards that were found bad.
//
// Deprecated: Server.ReportShards keeps them.
type Reports struct{ repair.Reports }

// NewReports returns an empty Reports.
//
// Deprecated: see Reports.
func NewReports() *Reports { return &Reports{} }

// Reported returns the reported shards that can be marked lost.
//
// Deprecated: Server.ReportShards marks them.
func Reported(view *state.View, reports []*pb.ShardReport) []state.ShardAt {
	return repair.Reported(view, reports)
}

// ToVacate returns the open segments that a session must seal.
//
// Deprecated: Server.KeepSession returns them.
func ToVacate(view *state.View, id layout.SessionID, reports *Reports) []layout.SegmentID {
	return reports.ToVacate(view, id)
}

// RecordFinalized records that a segment's shards have its seal.
//
// Deprecated: Server.Lead finalizes segments.
func RecordFinalized(seg *state.Segment, asked []reconcile.Shard, failed map[layout.ShardIndex]error, reports *Reports, propose func(state.Command) error) error {
	return repair.RecordFinalized(seg, asked, failed, &reports.Reports, propose)
}

// Remake rebuilds one shard.
//
// Deprecated: Server.Lead rebuilds shards.
type Remake repair.Rebuild

// Run carries out a task.
func (m Remake) Run(t reconcile.Rebuild) (*pb.RebuiltShard, error) { return repair.Rebuild(m).Run(t) }

// RebuildOut converts a task to the request for its chunk server.
//
// Deprecated: see Remake.
func RebuildOut(view *state.View, seg *state.Segment, t reconcile.Rebuild) *pb.RebuildShard {
	return repair.RebuildOut(view, seg, t)
}

// Missing returns the shards that are placed on a request's device and are not in the request.
//
// Deprecated: Server.CheckShards returns them.
func Missing(view *state.View, r *pb.CheckShardsRequest) []*pb.ShardRef {
	return repair.Missing(view, r)
}

// Standing is the status of a shard on a chunk server's disk.
type Standing uint8

// The results of Verdict.
const (
	PlacedHere = Standing(repair.Keep)
	Leftover   = Standing(repair.Orphan)
	Abandoned  = Standing(repair.Abandoned)
)

// Verdict classifies one shard.
//
// Deprecated: Server.CheckShards classifies them.
func Verdict(view *state.View, p *reconcile.Planner, up func(layout.ServerID) bool, holder layout.ServerID, ref *pb.ShardRef) Standing {
	return Standing(repair.Classify(view, p, up, holder, ref))
}
