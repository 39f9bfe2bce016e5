package volume

import (
	"context"
	"sync"

	"strake/client/internal/extent"
	"strake/client/internal/session"
	"strake/internal/layout"
)

// damageState is what a read-only handle has found out about damage to its volume.
type damageState struct {
	unrecovered bool // the volume's recovery was blocked when the handle was opened

	mu       sync.Mutex
	segments map[layout.SegmentID]bool // guarded by mu; true for a segment that may be unreadable
}

// Stranded reports whether the volume of a read-only handle is too damaged for a writer to open it. Its garbage is then
// not collected, and its unsealed segments are not rebuilt.
func (h *Handle) Stranded() bool { return h.damageState.unrecovered || h.Map.FromHeaders() }

// Doubtful reports whether some blocks of a range lie in a segment that may have lost more shards than parity covers.
// Only a read can show which blocks of such a segment are left. It costs one lookup and one block for each new segment.
func (h *Handle) Doubtful(ctx context.Context, blocks layout.Range) (bool, error) {
	extents, err := h.Map.Lookup(ctx, blocks)
	if err != nil {
		return false, err
	}
	for _, e := range extents {
		if e.Zero {
			continue
		}
		doubtful, known := h.damageState.of(e.Place.Segment)
		if !known {
			if doubtful, err = h.examine(ctx, e); err != nil {
				return false, err
			}
			h.damageState.set(e.Place.Segment, doubtful)
		}
		if doubtful {
			return true, nil
		}
	}
	return false, nil
}

// examine reports whether the segment of an extent may be unreadable.
func (h *Handle) examine(ctx context.Context, e extent.Extent) (doubtful bool, _ error) {
	found, err := h.set.Log.Locate(ctx, []layout.SegmentID{e.Place.Segment})
	if err != nil || len(found) == 0 {
		return true, err
	}
	segment := session.SegmentFromPB(found[0])
	missing := h.set.Session.Places.Down(segment)
	if found[0].Finalized {
		missing |= (segment.Geometry.DataMask() | segment.Geometry.ParityMask()) &^ layout.Mask(found[0].Sound)
	} else if h.Stranded() { // the cell marks damaged shards only in sealed segments
		return true, nil
	}
	if missing.Count() > int(segment.Geometry.M) {
		return true, nil
	}
	// Just after a metadata restore, the cell has yet to notice which segments are gone.
	return h.Fetch(ctx, make([]byte, layout.BlockSize), e.Part(0, 1)) != nil, nil
}

func (d *damageState) of(id layout.SegmentID) (doubtful, known bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	doubtful, known = d.segments[id]
	return doubtful, known
}

func (d *damageState) set(id layout.SegmentID, doubtful bool) {
	d.mu.Lock()
	defer d.mu.Unlock()
	if d.segments == nil {
		d.segments = map[layout.SegmentID]bool{}
	}
	d.segments[id] = doubtful
}
