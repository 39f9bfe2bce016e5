package repair

import (
	"slices"
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// MaxReports limits the bad shards that are remembered. The limit is doubled for corrupt shards of segments that are
// not finalized, because nothing else records them.
const MaxReports = 4096

// Reports remembers the shards that clients and scrubs found bad, for the status and until their
// segments are sealed and they can be marked lost. A new leader starts with none; the next
// scrub finds them again. The zero value is ready, and safe for concurrent use.
type Reports struct {
	mu  sync.Mutex
	bad map[layout.ShardKey]errs.Kind // guarded by mu
}

// Take records a report that matches the shard's placement, and reports whether it is new.
func (r *Reports) Take(view *state.View, report *pb.ShardReport) bool {
	seg, ok := segmentOf(view, report)
	return ok && r.note(&seg, wire.ShardAt(report.GetShard()).Shard, errs.Kind(report.GetKind()))
}

// TakeUnfinalized records missing shards whose segments are not finalized yet. It ignores the others, because
// finalization has marked them lost, and they may have been repaired since.
func (r *Reports) TakeUnfinalized(view *state.View, shards []*pb.ShardRef) {
	for _, shard := range shards {
		seg, placed := placedIn(view, shard)
		if placed && (seg.State == state.Open || seg.State == state.Sealed) {
			r.note(&seg, wire.ShardAt(shard).Shard, errs.Corrupt)
		}
	}
}

// note records one report, and reports whether it is new. A report of corruption is never
// replaced, because the repair may depend on it.
func (r *Reports) note(seg *state.Segment, index layout.ShardIndex, kind errs.Kind) bool {
	switch kind {
	case errs.Corrupt, errs.NotHere, errs.Internal:
	default:
		return false
	}
	shard, most := layout.ShardKey{Segment: seg.ID, Shard: index}, MaxReports
	if kind == errs.Corrupt && seg.State != state.Finalized {
		most *= 2
	}
	r.mu.Lock()
	defer r.mu.Unlock()
	if old, ok := r.bad[shard]; old == kind || old == errs.Corrupt || !ok && len(r.bad) >= most {
		return false
	}
	if r.bad == nil {
		r.bad = map[layout.ShardKey]errs.Kind{}
	}
	r.bad[shard] = kind
	return true
}

// Corrupt returns the shards of a segment that were reported corrupt.
func (r *Reports) Corrupt(seg *state.Segment) (list []state.ShardAt) {
	r.mu.Lock()
	defer r.mu.Unlock()
	for i, p := range seg.Placements {
		if shard := layout.ShardIndex(i); r.bad[layout.ShardKey{Segment: seg.ID, Shard: shard}] == errs.Corrupt {
			list = append(list, state.ShardAt{Segment: seg.ID, Shard: shard, Generation: p.Generation})
		}
	}
	return list
}

// Lost returns the shards of a segment that are marked lost, or that its finalization will mark.
func (r *Reports) Lost(seg *state.Segment) layout.Mask {
	lost := seg.Lost
	if seg.State != state.Finalized {
		for _, at := range r.Corrupt(seg) {
			lost = lost.With(at.Shard)
		}
	}
	return lost
}

// Forget drops the report of a shard that was repaired or deleted.
func (r *Reports) Forget(shard layout.ShardKey) {
	r.mu.Lock()
	defer r.mu.Unlock()
	delete(r.bad, shard)
}

// Count returns the number of bad shards.
func (r *Reports) Count() int {
	r.mu.Lock()
	defer r.mu.Unlock()
	return len(r.bad)
}

// Reported returns the reported shards that can be marked lost: corrupt, missing or of another
// generation, at their current placement. It skips unsealed segments. Before finalization
// only corruption counts, because finalization finds the rest.
func Reported(view *state.View, reports []*pb.ShardReport) (lost []state.ShardAt) {
	for _, r := range reports {
		switch errs.Kind(r.GetKind()) {
		case errs.Corrupt, errs.NotHere, errs.StaleGeneration:
		default:
			continue
		}
		at := wire.ShardAt(r.GetShard())
		seg, ok := segmentOf(view, r)
		due := seg.State == state.Finalized || seg.State == state.Sealed && errs.Kind(r.GetKind()) == errs.Corrupt
		if ok && due && !seg.Lost.Has(at.Shard) && len(lost) < state.MaxSegmentList {
			lost = append(lost, at)
		}
	}
	return lost
}

// segmentOf returns a report's segment, if the report counts. A report of a missing shard on a device that
// is down does not count: the device may return with the shard intact.
func segmentOf(view *state.View, r *pb.ShardReport) (state.Segment, bool) {
	seg, ok := placedIn(view, r.GetShard())
	d, _ := view.Device(layout.DeviceID(r.GetShard().GetDevice()))
	away := d.State == state.DeviceDown || d.State == state.DeviceDead
	kind := errs.Kind(r.GetKind())
	return seg, ok && (!away || kind != errs.NotHere && kind != errs.StaleGeneration)
}

// placedIn returns a shard's segment, and whether the segment places that generation of the shard on that device.
func placedIn(view *state.View, shard *pb.ShardRef) (state.Segment, bool) {
	at := wire.ShardAt(shard)
	seg, ok := view.Segment(at.Segment)
	if !ok || int(shard.GetShard()) >= len(seg.Placements) {
		return seg, false
	}
	p := seg.Placements[at.Shard]
	return seg, p.Generation == at.Generation && uint64(p.Device) == shard.GetDevice()
}

// maxVacate limits the segments of one reply; the next renewal names more.
const maxVacate = 4096

// ToVacate returns a session's open segments that have a corrupt shard, or one on a device
// that is drained, replaced or dead. No task moves open segments, so their writers must seal them.
// The list is computed for each renewal: an event would be lost with its leader, and would
// miss an allocation in flight.
func (r *Reports) ToVacate(view *state.View, id layout.SessionID) []layout.SegmentID {
	return ToVacateOrLeave(view, id, r, func(layout.SegmentID, layout.DeviceID) bool { return false })
}

// ToVacateOrLeave is Reports.ToVacate, and adds the open segments that should leave a slow device.
func ToVacateOrLeave(view *state.View, id layout.SessionID, r *Reports, shouldLeave func(layout.SegmentID, layout.DeviceID) bool) (list []layout.SegmentID) {
	for _, volume := range view.Held(id) {
		for seg := range view.AllUnsealed(volume) {
			if len(list) == maxVacate {
				return list
			}
			unwanted := func(p state.Placement) bool {
				d, _ := view.Device(p.Device)
				return d.Wish != state.WishNone || d.State == state.DeviceDead || d.State == state.DeviceLimping && shouldLeave(seg.ID, d.ID)
			}
			if seg.State == state.Open && (slices.ContainsFunc(seg.Placements, unwanted) || len(r.Corrupt(seg)) > 0) {
				list = append(list, seg.ID)
			}
		}
	}
	return list
}
