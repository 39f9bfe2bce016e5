package volume

import (
	"context"

	"strake/client/internal/salvage"
	"strake/client/internal/volmap"
	"strake/files"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
)

// SalvageSource prepares a handle from OpenDamaged or OpenDamagedSnapshot for reading what is left. If its log or its
// map is incomplete, it reads all surviving stripe headers. It also returns the cut, which becomes 0 if
// pages of the map are lost.
func (h *Handle) SalvageSource(ctx context.Context, cut *uint64) (*salvage.Source, *uint64, error) {
	h.Reader.Salvage = true
	source := &salvage.Source{Map: h.Map, Places: h.set.Session.Places, Fetch: h.Fetch}
	mapEnd := volmap.WholeLog
	if cut != nil {
		mapEnd = layout.Seq(*cut)
	}
	for _, err := range h.Map.Allocated(ctx, layout.Range{Count: layout.Blocks(h.Map.Size())}) {
		if salvage.BeyondParity(err) {
			cut = new(uint64)
		} else if err != nil {
			return nil, nil, errs.Wrap(err, "list the extents of %s", h.Name)
		}
	}
	if cut == nil {
		return source, nil, nil
	}
	id, last := h.ID, volmap.WholeLog
	if h.Snapshot != nil {
		id, last = layout.VolumeID(h.Snapshot.Volume), layout.Seq(h.Snapshot.Seq)
	}
	whole, newer, err := h.set.Log.Remains(ctx, id, mapEnd, last)
	if err != nil {
		return nil, nil, err
	}
	source.Remains, source.Newer = whole.Lookup, newer.Lookup
	return source, cut, nil
}

// OpenIndexRemains opens what is left of a file system's index volume, or of its snapshot.
func (s *Set) OpenIndexRemains(ctx context.Context, n layout.VolumeName, flow Flow) (_ files.Remains, err error) {
	var h *Handle
	var cut *uint64
	flow.Salvage = true
	if n.Snapshot == "" {
		h, cut, err = s.OpenDamaged(ctx, n, flow)
	} else {
		h, cut, err = s.OpenDamagedSnapshot(ctx, &pb.OpenSnapshotRequest{Tenant: n.Tenant, Volume: n.Volume, Name: n.Snapshot}, flow)
	}
	if err != nil {
		return nil, err
	}
	source, cut, err := h.SalvageSource(ctx, cut)
	if err != nil {
		_ = h.Close(ctx) // the first error is the cause
		return nil, err
	}
	return &indexRemains{h: h, scan: salvage.Scan{Source: *source}, truncated: cut != nil}, nil
}

// indexRemains implements files.Remains.
type indexRemains struct {
	h         *Handle
	scan      salvage.Scan
	truncated bool
}

func (r *indexRemains) Truncated() bool                 { return r.truncated }
func (r *indexRemains) Close(ctx context.Context) error { return r.h.Close(ctx) }

func (r *indexRemains) Written(ctx context.Context, blocks layout.Range) ([]layout.Range, error) {
	found, err := r.scan.Allocated(ctx, blocks)
	pageLost := len(r.h.Map.Missing(blocks)) > 0
	if err != nil || !pageLost || r.scan.Remains == nil {
		return found, err
	}
	found = nil // Allocated returned the whole range, which would be slow to try block by block
	for _, e := range r.scan.Remains(blocks) {
		if !e.Zero {
			found = append(found, e.Range)
		}
	}
	return found, nil
}

func (r *indexRemains) Read(ctx context.Context, p []byte, first layout.BlockNumber) ([]layout.Range, error) {
	clear(p)
	return r.scan.Read(ctx, p, layout.Range{Start: first, Count: layout.Blocks(int64(len(p)))})
}
