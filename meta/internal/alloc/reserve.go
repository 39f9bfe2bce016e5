package alloc

import (
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/internal/space"
	"strake/meta/placement"
	"strake/meta/state"
)

// The reserve of each device, from the top:
//
//	5 %    data stops here
//	3.5 %  data of a volume in an emergency
//	2.5 %  rebuilds
//	1.5 %  garbage collection
//	1 %    map pages, discards, and stripes that fail over
//
// Chunk servers enforce the levels of layout.Purpose, and the leader the two between them.

// level is a depth of the reserve: that of a purpose, less some thousandths of the device.
type level struct {
	purpose layout.Purpose
	above   uint64
}

var (
	emergencyLevel = level{layout.ForUpkeep, 25 - space.EmergencyShare}
	// collectorLevels are tried in order. Nothing that adds data goes as deep as the last.
	collectorLevels = [...]level{{layout.ForUpkeep, 0}, {layout.ForNeed, 5}}
)

// fromReserve places a segment of at least k data shards down to a level, with shards as long
// as possible. It sets the purpose for which the shards are created.
func (a *allocation) fromReserve(view *state.View, v *state.Volume, req *placement.Request, to level, k uint8, source placement.Source) (p state.PlacedSegment, err error) {
	cluster := placement.Of(view, a.alive.Up, a.alive.Usage).In(v.Tier)
	for i := range cluster.Devices {
		d := &cluster.Devices[i]
		d.Other += d.Total / 1000 * to.above
	}
	try, least := *req, min(req.ShardLength, max(a.grant.Least, a.cmd.ShardLength))
	var placer *placement.Placer
	for try.Purpose = to.purpose; ; try.ShardLength = max(try.ShardLength/2/layout.BlockSize*layout.BlockSize, least) {
		placer = placer.Renew(cluster)
		p.Devices, p.Geometry, err = placer.Place(try, source)
		if err == nil && p.Geometry.K < k {
			err = errs.New(errs.NoSpace, "place segment", "too few devices have room for a %v segment", v.Geometry).WithHint("delete data, or add devices")
		}
		if p.ShardLength = try.ShardLength; errs.KindOf(err) != errs.NoSpace || try.ShardLength == least {
			break
		}
	}
	if err == nil {
		a.createFor = max(a.createFor, to.purpose)
	}
	return p, err
}

// forCollector places a segment for relocated blocks in the reserve. It is narrow only if no
// level has room for k data shards.
func (a *allocation) forCollector(view *state.View, v *state.Volume, req *placement.Request, k uint8, source placement.Source) (p state.PlacedSegment, err error) {
	for _, to := range collectorLevels {
		if p, err = a.fromReserve(view, v, req, to, k, source); errs.KindOf(err) != errs.NoSpace {
			return p, err
		}
	}
	return a.fromReserve(view, v, req, collectorLevels[0], 1, source)
}

// anyway places a segment that is needed even though the heartbeats show no space for it. The
// chunk servers decide.
func (a *allocation) anyway(placer *placement.Placer, req *placement.Request, source placement.Source) (p state.PlacedSegment, err error) {
	if req.Hopeful = true; !a.urgent {
		req.ShardLength = min(req.ShardLength, a.atLeast(a.grant.Least))
	}
	p.ShardLength = req.ShardLength
	p.Devices, p.Geometry, err = placer.Place(*req, source)
	return p, err
}
