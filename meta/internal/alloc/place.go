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
	a.grant = a.space.Grant(view, v)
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
func (a *allocation) place(placer *placement.Placer, view *state.View, v *state.Volume) (list []state.PlacedSegment, err error) {
	source := rand.NewPCG(a.store.Runtime.Uint64(), a.store.Runtime.Uint64())
	var held, taken uint64
	if a.ahead > 0 {
		held = heldBy(view, v.ID)
	}
	for i := range uint64(a.cmd.Count) {
		req := a.request(view, v, i)
		bytes := uint64(req.ShardLength) * uint64(v.Geometry.Shards())
		var p state.PlacedSegment
		switch {
		case i+a.ahead >= uint64(a.cmd.Count) && (int64(held+taken+bytes) > a.grant.Ahead || !placer.Spares(held+taken)):
			err = errs.New(errs.NoSpace, "place segment", "the volume's segments hold %s, an eighth of the free space, and another is not needed yet", layout.SizeText(held)).
				WithHint("retry when it is needed; delete data, or add devices")
		case a.purpose == layout.ForData && int64(taken+bytes) > a.grant.Bytes:
			err = a.grant.Refusal()
		default:
			if p, err = a.placeOne(placer, view, v, &req, source); v.Tier != layout.Hot || view.Tiered() {
				err = errs.Wrap(err, "%v tier", v.Tier)
			}
		}
		if err != nil && len(list) == 0 {
			return nil, err
		}
		if err != nil {
			break // fewer than asked for are better than none
		}
		taken += uint64(p.ShardLength) * uint64(len(p.Devices))
		list = append(list, p)
	}
	return list, nil
}

// request returns the placement request for the call's i-th segment.
func (a *allocation) request(view *state.View, v *state.Volume, i uint64) placement.Request {
	req := placement.Request{Geometry: v.Geometry, Purpose: a.purpose, Refused: a.refused,
		ShardLength: placement.ShardLength(v.Segments+i, view.Cell().ShardLength, 0)}
	switch {
	case a.urgent:
		req.ShardLength = a.atLeast(layout.BlockSize) // what is needed, and no more
	case a.purpose == layout.ForUpkeep:
		req.ShardLength = a.atLeast(min(req.ShardLength, a.grant.Longest))
		req.Purpose = layout.ForData // not from the reserve where there is other room
	default:
		req.ShardLength = a.atLeast(min(req.ShardLength, a.grant.Data))
	}
	for _, id := range a.avoid {
		req.AvoidServers = append(req.AvoidServers, layout.ServerID(id))
	}
	for id, err := range a.failed {
		if errs.KindOf(err) != errs.NoSpace {
			req.AvoidDevices = append(req.AvoidDevices, id)
		}
	}
	return req
}

// atLeast raises a shard length to what the caller asked for.
func (a *allocation) atLeast(length layout.ShardOffset) layout.ShardOffset {
	return max(length, layout.ShardOffset(layout.Blocks(int64(a.cmd.ShardLength)).Bytes()))
}

// placeOne places a segment, in the reserve if there is no other room and its purpose allows.
func (a *allocation) placeOne(placer *placement.Placer, view *state.View, v *state.Volume, req *placement.Request, source placement.Source) (p state.PlacedSegment, err error) {
	try := *req
	p.Devices, p.Geometry, err = placer.PlaceShorter(&try, a.cmd.ShardLength, source)
	p.ShardLength = try.ShardLength
	full, k := errs.KindOf(err) == errs.NoSpace, v.Geometry.K
	if full || p.Geometry.K < k { // as wide as the servers allow, whatever their space
		k = uint8(min(int(k), max(1, placer.Accepting(req.AvoidDevices)-len(a.avoid)-int(v.Geometry.M))))
	}
	switch narrowed := err == nil && p.Geometry.K < k; {
	case !full && !narrowed:
	case a.purpose == layout.ForUpkeep:
		return a.forCollector(view, v, req, k, source)
	case a.purpose == layout.ForNeed && full:
		return a.anyway(placer, &try, source)
	case a.purpose == layout.ForData && a.grant.Emergency:
		return a.fromReserve(view, v, req, emergencyLevel, k, source)
	case a.purpose == layout.ForData && narrowed:
		err = a.grant.Narrowed
	}
	return p, err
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
