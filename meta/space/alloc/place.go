package alloc

import (
	"context"
	"math/rand/v2"
	"slices"
	"sync"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/repair/reconcile"
	"strake/meta/state"
)

// chooseAfterHeartbeats is like choose, but waits as long as servers whose first heartbeat has not arrived
// could improve the result.
func (a *allocation) chooseAfterHeartbeats(ctx context.Context, v *state.Volume) (list []state.PlacedSegment, err error) {
	a.alive.Await(ctx, a.store.View, func(view *state.View) bool {
		list, err = a.choose(view, v)
		return couldImprove(list, err, v)
	})
	return list, err
}

// couldImprove reports whether more servers or more space would have given a better placement.
func couldImprove(list []state.PlacedSegment, err error, v *state.Volume) bool {
	kind := errs.KindOf(err)
	return kind == errs.Frozen || kind == errs.NoSpace || err == nil && list[0].Geometry.K < v.Geometry.K
}

// tierPlacer is the placer of one tier, which allocations share.
type tierPlacer struct {
	tier          layout.Tier
	mu            sync.Mutex
	placer        *placement.Placer // guarded by mu
	reservePlacer *placement.Placer // guarded by mu: for the reserve; it is kept only for its copysets
	survey        reconcile.Survey  // guarded by mu: decides when placer is renewed
	arrived       uint64            // guarded by mu: Liveness.Arrivals at the last renewal
}

// choose places the segments on devices that are up and have space according to their heartbeats. In a large cell
// that data may be a second old, unless using it would narrow or refuse a segment.
func (a *allocation) choose(view *state.View, v *state.Volume) ([]state.PlacedSegment, error) {
	a.grant = a.space.Grant(view, v)
	t := &a.placers[v.Tier]
	t.mu.Lock()
	defer t.mu.Unlock()
	arrived := a.alive.Arrivals()
	// While a new leader is still receiving first heartbeats, the first few servers must not get all segments.
	if !t.survey.Due(view, a.store.Runtime.Now().Sub(a.began)) && arrived <= t.arrived+uint64(t.placer.Servers()/8) {
		if list, err := a.place(t, view, v); !couldImprove(list, err, v) {
			return list, err
		}
	}
	t.placer, t.arrived = t.placer.Renew(placement.Of(view, a.alive.Up, a.alive.Usage).In(v.Tier)), arrived
	return a.place(t, view, v)
}

// place places the segments of the call.
func (a *allocation) place(t *tierPlacer, view *state.View, v *state.Volume) (list []state.PlacedSegment, err error) {
	source := rand.NewPCG(a.store.Runtime.Uint64(), a.store.Runtime.Uint64())
	var held, taken uint64
	if a.ahead > 0 {
		held = heldBy(view, v.ID)
	}
	var beside neighbors
	if a.wide {
		beside = neighborsIn(view, v.ID, a.avoid)
	}
	for i := range uint64(a.cmd.Count) {
		req := a.request(view, v, i)
		var dataLoad map[layout.DeviceID]int
		if a.wide {
			req.Load, dataLoad = beside.load()
		}
		bytes := uint64(req.ShardLength) * uint64(v.Geometry.Shards())
		var p state.PlacedSegment
		switch {
		case i+a.ahead >= uint64(a.cmd.Count) && (int64(held+taken+bytes) > a.grant.Ahead || !t.placer.Spares(held+taken)):
			err = errs.New(errs.NoSpace, "place segment", "the volume's segments hold %s, an eighth of the free space, and another is not needed yet", layout.SizeText(held)).
				WithHint("retry when it is needed; delete data, or add devices")
		case a.purpose == layout.ForData && int64(taken+bytes) > a.grant.Bytes:
			err = a.space.ErrLimit(view, a.grant.LimitedBy)
		default:
			p, err = a.placeAvoidingSlow(t, view, req, source)
			if v.Tier != layout.Hot || view.Tiered() {
				err = errs.Wrap(err, "%v tier", v.Tier)
			}
		}
		if err != nil && len(list) == 0 {
			return nil, err
		}
		if err != nil {
			break // return the segments that were placed, although more were requested
		}
		taken += uint64(p.ShardLength) * uint64(len(p.Devices))
		putDataOnLeastUsed(p.Devices, dataLoad)
		list, beside = append(list, p), beside.with(p)
	}
	return list, nil
}

// request returns the placement request for the call's i-th segment.
func (a *allocation) request(view *state.View, v *state.Volume, i uint64) placement.Request {
	length := placement.ShardLength(v.Segments+i, view.Cell().ShardLength, 0)
	switch {
	case a.urgent:
		length = layout.BlockSize // what is needed, and no more
	case a.purpose == layout.ForUpkeep:
		length = min(length, a.grant.Longest)
	default:
		length = min(length, a.grant.Data)
	}
	req := placement.Request{Geometry: v.Geometry, Refused: a.refused, ShardLength: max(length, a.minLength(v.Geometry, v.Geometry.K))}
	for _, id := range a.avoid {
		req.AvoidServers = append(req.AvoidServers, layout.ServerID(id))
	}
	if a.Avoid != nil {
		req.AvoidServers = slices.Concat(a.Avoid(), req.AvoidServers)
	}
	for id, err := range a.failed {
		if errs.KindOf(err) != errs.NoSpace {
			req.AvoidDevices = append(req.AvoidDevices, id)
		}
	}
	return req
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
