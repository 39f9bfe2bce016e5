package alloc

import (
	"context"
	"maps"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/meta/state"
)

const (
	// spareSegments is how many segments a volume may have beyond what its data needs, before it is paced. That
	// is twice the most that a collector leaves, nearly all of which are map segments.
	spareSegments = 2304
	// segmentsPerSnapshot are allowed in addition, because each snapshot may keep a few short ones.
	segmentsPerSnapshot = 4
	// paceInterval is the time between the segments of a paced volume. It is well below a writer's timeout.
	paceInterval = time.Second
)

// pace slows a volume with far more segments than its data needs to one segment in each paceInterval. Quotas
// count bytes, so a writer that seals tiny segments and never merges them could otherwise fill the leader's
// memory quickly. No purpose is exempt, because the writer states it.
func (a *allocation) pace(ctx context.Context) error {
	view, rt := a.store.View(), a.store.Runtime
	v, _ := view.Volume(a.cmd.Volume)
	if !a.hasTooMany(view, &v) || len(existing(view, &a.cmd)) > 0 {
		return nil
	}
	a.ahead -= min(a.ahead, uint64(a.cmd.Count-1))
	a.cmd.Count = 1
	for {
		wait := a.paced.admit(rt.Now(), v.ID)
		if wait == 0 {
			return nil
		}
		if err := rt.Sleep(ctx, wait); err != nil {
			return errs.Wrap(err, "wait for a segment, because the volume has %d for only %s", v.Segments, layout.SizeText(v.StoredBytes))
		}
	}
}

func (al *Allocator) hasTooMany(view *state.View, v *state.Volume) bool {
	if v.Segments <= spareSegments {
		return false
	}
	small := backpressure.SmallShard(min(view.Cell().ShardLength, al.space.Grant(view, v).Longest))
	allowed := spareSegments + backpressure.SegmentsFor(v.StoredBytes, v.Geometry, small)
	for range view.NewestFirst(v.ID) {
		if v.Segments <= allowed {
			break
		}
		allowed += segmentsPerSnapshot
	}
	return v.Segments > allowed
}

// pacer admits one call for each volume in each paceInterval. The zero value is ready.
type pacer struct {
	mu   sync.Mutex
	next map[layout.VolumeID]time.Time // guarded by mu
}

// admit returns 0 if the caller may proceed, and otherwise how long to wait before it asks again.
func (p *pacer) admit(now time.Time, id layout.VolumeID) time.Duration {
	p.mu.Lock()
	defer p.mu.Unlock()
	if next := p.next[id]; next.After(now) {
		return next.Sub(now)
	}
	if p.next == nil {
		p.next = map[layout.VolumeID]time.Time{}
	}
	maps.DeleteFunc(p.next, func(_ layout.VolumeID, next time.Time) bool { return !next.After(now) })
	p.next[id] = now.Add(paceInterval)
	return 0
}
