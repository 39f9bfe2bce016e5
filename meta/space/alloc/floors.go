package alloc

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/govern"
	"strake/meta/placement"
	"strake/meta/space"
	"strake/meta/state"
)

// placeOne tries the placement attempts that the space grant allows (govern.Grant.Attempts), and returns
// the first that succeeds. Each attempt has a floor, which is the part of each device that must stay free.
// It also sets a.createFor, which tells the chunk servers how far into their reserve the shards may go.
func (a *allocation) placeOne(t *tierPlacer, view *state.View, req *placement.Request, source placement.Source) (p state.PlacedSegment, err error) {
	shorter := *req
	devices, geometry, asDataErr := t.placer.PlaceShorter(&shorter, a.minLength(req.Geometry, req.Geometry.K), source)
	asData := state.PlacedSegment{Devices: devices, Geometry: geometry, ShardLength: shorter.ShardLength}
	availableK := req.Geometry.K
	if asDataErr != nil || geometry.K < availableK {
		availableK = govern.DataShards(req.Geometry, available(t.placer, view, req))
	}
	for _, attempt := range a.grant.Attempts(a.purpose, availableK) {
		p, err = asData, asDataErr
		if attempt.Floor != backpressure.DataFloor {
			p, err = a.placeAbove(attempt, t, view, *req, source)
		}
		if err == nil && (p.Geometry.K < attempt.LeastK || p.ShardLength < a.minLength(req.Geometry, p.Geometry.K)) {
			err = a.errNarrow(req.Geometry)
		}
		if err == nil {
			a.createFor = max(a.createFor, a.grant.Enforced(a.purpose, attempt, p.Geometry.K))
		}
		if errs.KindOf(err) != errs.NoSpace {
			break
		}
	}
	return p, err
}

// available counts the servers that could take a shard of a request if they had the space.
func available(placer *placement.Placer, view *state.View, req *placement.Request) int {
	except := slices.Clone(req.AvoidDevices)
	if len(req.AvoidServers) > 0 {
		for d := range view.AllDevices() {
			if slices.Contains(req.AvoidServers, d.Server) {
				except = append(except, d.ID)
			}
		}
	}
	return max(placer.Accepting(except), int(req.Geometry.M)+1) // Placement uses avoided servers if it needs them.
}

// placeAbove places a segment in the reserve, down to an attempt's floor. It returns the longest
// shards that give the attempt's width, or else the result for the shortest.
func (a *allocation) placeAbove(attempt govern.Attempt, t *tierPlacer, view *state.View, req placement.Request, source placement.Source) (p state.PlacedSegment, err error) {
	cluster := placement.Of(view, a.alive.Up, a.alive.Usage).In(t.tier)
	for i := range cluster.Devices {
		d := &cluster.Devices[i]
		d.Other += attempt.Bytes(d.Total) - min(attempt.Bytes(d.Total), attempt.Purpose.Kept(d.Total))
	}
	req.Purpose, req.Hopeful = attempt.Purpose, attempt.Hopeful
	least := max(min(req.ShardLength, a.grant.Least), a.minLength(req.Geometry, req.Geometry.K))
	p.ShardLength = req.ShardLength
	if attempt.Hopeful {
		p.ShardLength = least
	}
	for {
		req.ShardLength = p.ShardLength
		t.reservePlacer = t.reservePlacer.Renew(cluster)
		p.Devices, p.Geometry, err = t.reservePlacer.Place(req, source)
		lacksRoom := errs.KindOf(err) == errs.NoSpace || err == nil && p.Geometry.K < attempt.LeastK
		switch {
		case !lacksRoom && err == nil && p.ShardLength < a.minLength(req.Geometry, p.Geometry.K):
			least = a.minLength(req.Geometry, p.Geometry.K)
			p.ShardLength = least
		case lacksRoom && p.ShardLength > least:
			p.ShardLength = max(backpressure.WholeBlocks(int64(p.ShardLength/2)), least)
		case lacksRoom && attempt.AnyServer && len(req.AvoidServers) > 0:
			req.AvoidServers = nil
		default:
			return p, err
		}
	}
}

// minLength returns the shortest shard that serves the caller in a segment of k data shards.
func (a *allocation) minLength(g layout.Geometry, k uint8) layout.ShardOffset {
	asked := layout.ShardOffset(layout.Blocks(int64(a.cmd.ShardLength)).Bytes())
	switch {
	case a.urgent: // After a failover, the segment must hold all unflushed stripes (I4 of package backpressure).
		return govern.Widened(asked, g, k)
	case a.purpose == layout.ForUpkeep && !a.copies: // A victim that predates the shard length limit needs several segments.
		return min(asked, a.grant.Longest)
	}
	return asked
}

func (a *allocation) errNarrow(g layout.Geometry) error {
	if a.purpose == layout.ForData && a.grant.AwaitsGarbage {
		return space.ErrAwaitsGarbage()
	}
	return errs.New(errs.NoSpace, "place segment", "too few devices have room for a %v segment", g).WithHint("delete data, or add devices")
}
