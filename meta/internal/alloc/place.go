package alloc

import (
	"context"
	"math/rand/v2"
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/reconcile"
	"strake/meta/state"
)

// chooseWhenHeard is choose, but waits while servers that the leader has not heard yet could improve the
// result.
func (a *allocation) chooseWhenHeard(ctx context.Context, v *state.Volume) (list []state.PlacedSegment, err error) {
	a.alive.Await(ctx, a.store.View, func(view *state.View) bool {
		list, err = a.choose(view, v)
		return lacks(list, err, v)
	})
	return list, err
}

// lacks reports whether more servers or more space would have given a better placement.
func lacks(list []state.PlacedSegment, err error, v *state.Volume) bool {
	kind := errs.KindOf(err)
	return kind == errs.Frozen || kind == errs.NoSpace || err == nil && list[0].Geometry.K < v.Geometry.K
}

// tierPlacer is the placer of one tier, which allocations share.
type tierPlacer struct {
	mu      sync.Mutex
	placer  *placement.Placer // guarded by mu
	survey  reconcile.Survey  // guarded by mu: when placer is renewed
	arrived uint64            // guarded by mu: Liveness.Arrivals at that time
}

// choose places the segments on devices that are up and have space by their heartbeats. In a
// large cell those may be a second old, unless that would narrow or refuse a segment.
func (a *allocation) choose(view *state.View, v *state.Volume) ([]state.PlacedSegment, error) {
	t := &a.placers[v.Tier]
	t.mu.Lock()
	defer t.mu.Unlock()
	arrived := a.alive.Arrivals()
	// While a new leader is still hearing servers, the first few must not get all segments.
	if !t.survey.Due(view, a.store.Runtime.Now().Sub(a.began)) && arrived <= t.arrived+uint64(t.placer.Servers()/8) {
		if list, err := a.place(t.placer, view, v); !lacks(list, err, v) {
			return list, err
		}
	}
	t.placer, t.arrived = t.placer.Renew(placement.Of(view, a.alive.Up, a.alive.Usage).In(v.Tier)), arrived
	return a.place(t.placer, view, v)
}

// place places the segments of the call.
func (a *allocation) place(placer *placement.Placer, view *state.View, v *state.Volume) ([]state.PlacedSegment, error) {
	req := placement.Request{Geometry: v.Geometry, Purpose: a.purpose}
	if a.purpose == layout.ForUpkeep {
		req.Purpose = layout.ForData // not from the reserve where there is other room
	}
	for _, id := range a.avoid {
		req.AvoidServers = append(req.AvoidServers, layout.ServerID(id))
	}
	for id, err := range a.failed {
		if errs.KindOf(err) != errs.NoSpace {
			req.AvoidDevices = append(req.AvoidDevices, id)
		}
	}
	req.Refused = a.refused
	source := rand.NewPCG(a.store.Runtime.Uint64(), a.store.Runtime.Uint64())
	var held uint64
	if a.ahead > 0 {
		held = heldBy(view, v.ID)
	}
	shortest := placement.ShardLength(0, view.Cell().ShardLength, a.cmd.ShardLength)
	var list []state.PlacedSegment
	for i := range uint64(a.cmd.Count) {
		if i+a.ahead >= uint64(a.cmd.Count) && !placer.Spares(held) {
			if len(list) == 0 {
				return nil, errs.New(errs.NoSpace, "place segment", "the volume's segments hold %s, an eighth of the free space, and another is not needed yet", layout.SizeText(held)).
					WithHint("retry when it is needed; delete data, or add devices")
			}
			break
		}
		req.ShardLength = placement.ShardLength(v.Segments+i, view.Cell().ShardLength, a.cmd.ShardLength)
		if a.urgent {
			req.ShardLength = max(a.cmd.ShardLength, layout.BlockSize) // what is needed, and no more
		}
		devices, geometry, err := placer.PlaceShorter(&req, a.cmd.ShardLength, source)
		if a.purpose == layout.ForUpkeep && (errs.KindOf(err) == errs.NoSpace || err == nil && geometry.K < v.Geometry.K) {
			devices, geometry, err = a.fromReserve(placer, &req, shortest, source)
		}
		if a.purpose == layout.ForNeed && errs.KindOf(err) == errs.NoSpace {
			devices, geometry, err = a.anyway(placer, &req, shortest, source)
		}
		if err != nil {
			if len(list) > 0 {
				break // fewer than asked for are better than none
			}
			if v.Tier != layout.Hot || view.Tiered() {
				err = errs.Wrap(err, "%v tier", v.Tier)
			}
			return nil, err
		}
		held += uint64(req.ShardLength) * uint64(len(devices))
		list = append(list, state.PlacedSegment{Geometry: geometry, ShardLength: req.ShardLength, Devices: devices})
	}
	return list, nil
}

// fromReserve places a segment for relocated blocks in the reserve. It is as short as possible,
// because the space comes back only when the blocks' old segments are deleted.
func (a *allocation) fromReserve(placer *placement.Placer, req *placement.Request, shortest layout.ShardOffset, source placement.Source) ([]layout.DeviceID, layout.Geometry, error) {
	req.Purpose, req.ShardLength = a.purpose, shortest
	return placer.PlaceShorter(req, a.cmd.ShardLength, source)
}

// anyway places a segment that is needed even though the heartbeats show no space for it. The
// chunk servers decide.
func (a *allocation) anyway(placer *placement.Placer, req *placement.Request, shortest layout.ShardOffset, source placement.Source) ([]layout.DeviceID, layout.Geometry, error) {
	if req.Hopeful = true; !a.urgent {
		req.ShardLength = shortest
	}
	return placer.Place(*req, source)
}

// existing returns the unsealed segments of an earlier call with the same command id.
func existing(view *state.View, cmd *state.AllocateSegments) (list []layout.SegmentID) {
	for seg := range view.AllUnsealed(cmd.Volume) {
		if seg.Command == cmd.ID && seg.Epoch == cmd.Epoch {
			list = append(list, seg.ID)
		}
	}
	return list
}

// heldBy returns the space that a volume's unsealed segments may take.
func heldBy(view *state.View, volume layout.VolumeID) (bytes uint64) {
	for seg := range view.AllUnsealed(volume) {
		bytes += uint64(seg.ShardLength) * uint64(seg.Geometry.Shards())
	}
	return bytes
}
