package alloc

import (
	"context"
	"math"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/meta/state"
)

const (
	// spareSegments is how many segments a volume may have beyond what its data needs, before it is paced.
	// That is twice the number of extra segments that a collector may leave, nearly all of which are map
	// segments.
	spareSegments = 2304
	// segmentsPerSnapshot are allowed in addition, because each snapshot may keep a few short ones.
	segmentsPerSnapshot = 4
	// paceInterval is the time between the segments of a paced volume. It is well below a writer's timeout.
	paceInterval = time.Second
	// excessPerDevice is how many excess segments the paced volumes of one tenant may accumulate, for each
	// device of the cell. That is under 1% of the number of full segments per 16 TB drive.
	excessPerDevice = 256
)

// pace slows a volume with far more segments than its data needs to one segment in each paceInterval, and refuses
// it once the excess segments of its tenant's paced volumes have grown by too many. Quotas count bytes, so
// a writer that seals tiny segments and never merges them could otherwise fill the leader's memory. No
// purpose is exempt, because the writer itself declares the purpose.
func (a *allocation) pace(ctx context.Context) error {
	view, rt := a.store.View(), a.store.Runtime
	v, _ := view.Volume(a.cmd.Volume)
	if a.excessOf(view, v.ID) == 0 || len(existing(view, &a.cmd)) > 0 {
		return nil
	}
	a.ahead -= min(a.ahead, uint64(a.cmd.Count-1))
	a.cmd.Count = 1
	for {
		view = a.store.View()
		wait, growth := a.paced.admit(rt.Now(), v.Tenant, v.ID, func(id layout.VolumeID) uint64 { return a.excessOf(view, id) })
		if growth >= a.maxGrowth(view) {
			return errs.New(errs.Overloaded, "allocate segments", "volume %s has %d segments for only %s, and its tenant may have no more small ones",
				v.FullName(), v.Segments, layout.SizeText(v.StoredBytes)).WithHint("close the volume, and the cell merges its segments")
		}
		if wait == 0 {
			return nil
		}
		if err := rt.Sleep(ctx, wait); err != nil {
			return errs.Wrap(err, "wait for a segment, because the volume has %d for only %s", v.Segments, layout.SizeText(v.StoredBytes))
		}
	}
}

// maxGrowth returns the growth in excess segments at which a tenant's call is refused. Merging needs new
// segments too, so data may use only half of the limit, and the cell's own collectors have no limit.
func (a *allocation) maxGrowth(view *state.View) uint64 {
	_, devices := view.FleetSize()
	most := uint64(excessPerDevice * devices)
	switch holder, _ := view.Session(a.cmd.Session); {
	case holder.Janitor && holder.Tenant == "":
		return math.MaxUint64
	case a.purpose == layout.ForData:
		return most / 2
	}
	return most
}

// excessOf returns how many segments a volume has beyond those that it gets without pacing.
func (al *Allocator) excessOf(view *state.View, id layout.VolumeID) uint64 {
	v, _ := view.Volume(id)
	if v.Segments <= spareSegments {
		return 0
	}
	small := backpressure.SmallShard(min(view.Cell().ShardLength, al.space.Grant(view, &v).Longest))
	allowed := spareSegments + backpressure.SegmentsFor(v.StoredBytes, v.Geometry, small)
	for range view.NewestFirst(v.ID) {
		if v.Segments <= allowed {
			break
		}
		allowed += segmentsPerSnapshot
	}
	return v.Segments - min(v.Segments, allowed)
}
