package repair

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/plantedbug"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Rebuild rebuilds one shard. A chunk server writes the new shard, then its placement is recorded,
// and only then is the old shard deleted. A crash leaves either the old placement and a copy
// that nothing refers to, or the new placement and the old copy. In either case, [Orphans] removes the unreferenced copy.
type Rebuild struct {
	View    func() *state.View
	Up      func(layout.ServerID) bool // whether a server's heartbeat is recent
	Propose func(state.Command) error
	// Ask has a server rebuild a shard, and waits.
	Ask func(layout.ServerID, *pb.RebuildShard) (*pb.RebuiltShard, error)
	// Delete deletes an old shard. If that fails, the shard's server removes it as an orphan.
	Delete func(id layout.ServerID, seg *state.Segment, shard layout.ShardIndex, at state.Placement)
	// Incomplete is called when a task fails after rebuilding every row of its shard that can be decoded. If it is
	// nil, a row with more losses than parity aborts the rebuild.
	Incomplete func()
	// Copies are older generations of the segment's shards.
	Copies []*pb.ShardRef
}

// Run carries out a task. It returns the target's reply even after a failure.
func (m Rebuild) Run(t reconcile.Rebuild) (*pb.RebuiltShard, error) {
	view := m.View()
	seg, ok := view.Segment(t.Segment)
	if !ok || seg.Placements[t.Shard] != t.Old {
		return nil, errs.New(errs.StaleGeneration, "", "the shard has moved")
	}
	request := RebuildOut(view, &seg, t)
	request.Partial, request.Copies = m.Incomplete != nil && !t.Move, m.copies(view, t)
	if plantedbug.Is(plantedbug.MovedBeforeDurable) {
		if err := m.commit(t); err != nil {
			return nil, err
		}
		return m.Ask(t.Server, request)
	}
	result, err := m.Ask(t.Server, request)
	if err != nil {
		return nil, err
	}
	if err := m.markBad(result.GetBad()); err != nil {
		return result, err
	}
	if result.GetMissingBlocks() > 0 && !m.oldShardHasReturned(t) {
		if err := m.placeIncomplete(t); err != nil {
			return result, err
		}
		m.Incomplete()
	}
	kind := errs.Kind(result.GetResult().GetKind())
	if kind == errs.Conflict {
		if err := m.passOverGeneration(t); err != nil {
			return result, err
		}
	}
	if kind != errs.OK {
		return result, errs.New(kind, "", "chunk server %d: %s", t.Server, result.GetResult().GetMessage())
	}
	return result, m.commit(t)
}

// copies returns the older generations that can be read, and that the task does not replace.
func (m Rebuild) copies(view *state.View, t reconcile.Rebuild) (list []*pb.RebuildSource) {
	for _, c := range m.Copies {
		d, _ := view.Device(layout.DeviceID(c.Device))
		if srv, ok := view.Server(d.Server); ok && m.Up(srv.ID) && (d.ID != t.Device || c.Shard != uint32(t.Shard)) {
			list = append(list, &pb.RebuildSource{Shard: c.Shard, Generation: c.Generation, Device: c.Device, DataAddress: srv.DataAddress, Doubtful: true})
		}
	}
	return list
}

// oldShardHasReturned reports whether the shard that a task replaces can be read again, and is not marked lost.
// It may then have the blocks that the new shard lacks, so it must keep its place.
func (m Rebuild) oldShardHasReturned(t reconcile.Rebuild) bool {
	view := m.View()
	seg, ok := view.Segment(t.Segment)
	return ok && !seg.Lost.Has(t.Shard) && view.Serves(t.Old.Device)
}

// placeIncomplete puts a new shard with holes in the old one's place, still marked lost. The
// old one is not deleted: it stays until the segment is fully redundant.
func (m Rebuild) placeIncomplete(t reconcile.Rebuild) error {
	if t.InPlace {
		return nil
	}
	return m.Propose(state.ReplaceShard{Segment: t.Segment, Shard: t.Shard, Generation: t.Old.Generation, Device: t.Device, Incomplete: true})
}

// passOverGeneration lets the next attempt use a higher generation. A restored cell has forgotten the generations that were
// used after its backup, and a device that holds or has deleted one of those refuses it for good. The shard stays marked lost.
// The old placement is given up only if it cannot be read, and enough other shards can.
func (m Rebuild) passOverGeneration(t reconcile.Rebuild) error {
	view := m.View()
	seg, ok := view.Segment(t.Segment)
	if !ok || len(view.Cell().Restored) == 0 || m.oldShardHasReturned(t) {
		return nil
	}
	sound := slices.DeleteFunc(slices.Clone(t.Sources), func(s reconcile.Source) bool { return s.Doubtful })
	if len(sound) < int(seg.Geometry.K) {
		return nil
	}
	return m.placeIncomplete(t)
}

// markBad marks as lost the source shards in which the rebuild found corruption.
func (m Rebuild) markBad(bad []*pb.ShardRef) error {
	var reports []*pb.ShardReport
	for _, ref := range bad {
		reports = append(reports, &pb.ShardReport{Shard: ref, Kind: uint32(errs.Corrupt)})
	}
	lost := Reported(m.View(), reports)
	if len(lost) == 0 {
		return nil
	}
	return m.Propose(state.MarkLost{Shards: lost})
}

// commit records a rebuilt shard, and deletes the old one.
func (m Rebuild) commit(t reconcile.Rebuild) error {
	if t.InPlace {
		if seg, ok := m.View().Segment(t.Segment); ok && seg.Placements[t.Shard] != t.Old {
			// An adopted stray has replaced this shard, possibly at the same generation. MarkSound compares
			// only generations, so it could mark the wrong copy as healthy.
			return nil
		}
		return m.Propose(state.MarkSound{Shards: []state.ShardAt{{Segment: t.Segment, Shard: t.Shard, Generation: t.Old.Generation}}})
	}
	if err := m.Propose(state.ReplaceShard{Segment: t.Segment, Shard: t.Shard, Generation: t.Old.Generation, Device: t.Device}); err != nil {
		return err
	}
	view := m.View()
	seg, ok := view.Segment(t.Segment)
	d, known := view.Device(t.Old.Device)
	if ok && known && d.State != state.DeviceDead && m.Up(d.Server) && t.Old.Device != t.Device {
		m.Delete(d.Server, &seg, t.Shard, t.Old)
	}
	return nil
}

// RebuildOut converts a task to the request for its chunk server.
func RebuildOut(view *state.View, seg *state.Segment, t reconcile.Rebuild) *pb.RebuildShard {
	generation := t.Old.Generation
	if !t.InPlace {
		generation++
	}
	// Use the first parity shard's length, which covers every stripe. A data shard may have headers
	// without a payload past the end of its own data.
	length := max(seg.Seal.Shards[seg.Geometry.K].Length, layout.BlockSize)
	out := &pb.RebuildShard{
		Target: &pb.ShardSpec{
			Shard:  &pb.ShardRef{Segment: uint64(seg.ID), Shard: uint32(t.Shard), Generation: uint32(generation), Device: uint64(t.Device)},
			Volume: uint64(seg.Volume), Epoch: uint64(seg.Epoch), Geometry: wire.GeometryOut(seg.Geometry), Length: uint64(length), Map: seg.Map, Cell: uint64(view.Cell().ID),
		},
		InPlace: t.InPlace, Seal: wire.SealOut(&seg.Seal), Urgent: t.Urgent,
	}
	for _, src := range t.Sources {
		if srv, ok := view.Server(src.Server); ok {
			out.Sources = append(out.Sources, &pb.RebuildSource{Shard: uint32(src.Index), Generation: uint32(src.Placement.Generation),
				Device: uint64(src.Placement.Device), DataAddress: srv.DataAddress, Doubtful: src.Doubtful})
		}
	}
	return out
}
