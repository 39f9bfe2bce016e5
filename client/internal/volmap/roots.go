package volmap

import (
	"context"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/session"
	"strake/internal/layout"
	"strake/proto/pb"
)

// retireRounds bounds the rounds of page loads in the search for empty segments. Segments
// that it does not reach wait for the next root.
const retireRounds = 64

// Roots is the map's side of a writer's checkpoints: it freezes the tree, describes the new
// root, and tracks which empty segments a root may retire. Only one checkpoint may be in
// progress at a time.
type Roots struct {
	m       *Map
	clone   bool                      // the volume has ancestors
	foreign map[layout.SegmentID]bool // the ancestors' segments; nil until the first root
	scanned bool                      // the empty segments of the map as it was loaded have been added to retiring

	// Guarded by m.mu.
	number   uint64 // the number of the newest root
	flat     bool   // the map no longer refers to any ancestor
	retiring *clean.Retiring
}

// NewRoots returns the Roots for a Map that was loaded from view. It continues from the view's root number.
func NewRoots(m *Map, view *pb.OpenVolumeReply) *Roots {
	var sealed []layout.SegmentID // a segment whose stripes all have newer copies is not in the tree
	for _, s := range view.Segments {
		if s.Seal != nil && !s.Map {
			sealed = append(sealed, layout.SegmentID(s.Id))
		}
	}
	return &Roots{m: m, clone: view.GetVolume().GetOrigin() != 0, number: view.GetRoot().GetNumber(), retiring: clean.NewRetiring(sealed...)}
}

// MovePages makes the next checkpoint rewrite the pages in some map segments. With flat, its
// root also says that the volume no longer needs its ancestors.
func (r *Roots) MovePages(segments []layout.SegmentID, flat bool) {
	r.m.mu.Lock()
	defer r.m.mu.Unlock()
	r.m.tree.Vacate(segments...)
	r.flat = r.flat || flat
}

// Rebased makes the next root find out again which segments belong to ancestors. No checkpoint
// may be in progress.
func (r *Roots) Rebased() { r.foreign = nil }

// MayBeEmpty makes the next root retire any of the given data segments that have no live block.
func (r *Roots) MayBeEmpty(segments []layout.SegmentID) {
	r.m.mu.Lock()
	defer r.m.mu.Unlock()
	for _, id := range segments {
		r.retiring.Add([]extent.SegmentLive{{Segment: id}})
	}
}

// Freeze begins a checkpoint. In the same critical section it finds the empty segments that
// can receive no more stripes. To check that, it calls appendable with the lock held.
func (r *Roots) Freeze(ctx context.Context, appendable func(layout.SegmentID) bool) (c *extent.Checkpoint, err error) {
	if !r.scanned {
		list, err := r.m.DataSegments(ctx)
		if err != nil {
			return nil, err
		}
		r.m.mu.Lock()
		r.retiring.Add(list)
		r.m.mu.Unlock()
		r.scanned = true
	}
	rounds := 0
	loadErr := r.m.withPages(ctx, func() []extent.PageRef {
		if need := r.retiring.FindEmpty(r.m.tree, appendable); len(need) > 0 && rounds < retireRounds {
			rounds++
			return need
		}
		c, err = r.m.tree.Freeze()
		return nil
	})
	if loadErr != nil {
		return nil, loadErr
	}
	return c, err
}

// Request describes the root of a checkpoint whose pages are all written. Only then are the
// live counts right for blocks that were overwritten while their pages were not loaded. The
// counts are for reports and for planning garbage collection; they free nothing.
func (r *Roots) Request(ctx context.Context, c *extent.Checkpoint) (*pb.RecordRootRequest, error) {
	data, err := r.m.DataSegments(ctx)
	if err != nil {
		return nil, err
	}
	pages, err := r.m.MapSegments(ctx)
	if err != nil {
		return nil, err
	}
	if r.clone && r.foreign == nil {
		if r.foreign, err = r.findForeign(ctx, slices.Concat(data, pages)); err != nil {
			return nil, err
		}
	}
	r.m.mu.Lock()
	defer r.m.mu.Unlock()
	root := &pb.Root{Number: r.number + 1, Covers: uint64(c.Covers()), Page: c.Root(), MapBlocks: 1} // the root's own page
	for _, s := range data {
		root.LiveBlocks += s.Blocks
		if !r.foreign[s.Segment] {
			root.OwnBlocks += s.Blocks
		}
	}
	for _, s := range pages {
		if !r.foreign[s.Segment] {
			root.MapBlocks += s.Blocks
		}
	}
	return &pb.RecordRootRequest{Volume: uint64(r.m.id), Root: root, Flat: r.flat,
		Retired:    session.IDs(r.retiring.ToRetire(c.Retired())),
		RetiredMap: session.IDs(c.RetiredMap()[:min(len(c.RetiredMap()), clean.MaxRetired)])}, nil
}

// findForeign returns which of the segments belong to ancestors.
func (r *Roots) findForeign(ctx context.Context, list []extent.SegmentLive) (map[layout.SegmentID]bool, error) {
	ids := make([]layout.SegmentID, len(list))
	for i, s := range list {
		ids[i] = s.Segment
	}
	foreign := map[layout.SegmentID]bool{}
	for part := range slices.Chunk(ids, LocateMost) {
		segments, err := r.m.cfg.Log.Locate(ctx, part)
		if err != nil {
			return nil, err
		}
		for _, s := range segments {
			if layout.VolumeID(s.Volume) != r.m.id {
				foreign[layout.SegmentID(s.Id)] = true
			}
		}
	}
	return foreign, nil
}

// Committed ends a checkpoint whose root the metadata service has recorded. The caller
// holds the lock.
func (r *Roots) Committed(c *extent.Checkpoint, reply *pb.RecordRootReply) {
	retired := session.SegmentIDs(reply.Retired)
	r.number++
	r.m.tree.Committed(c)
	r.m.tree.Forget(retired...)
	r.retiring.MarkRetired(retired)
}

// Aborted ends a checkpoint that failed. The caller holds the lock.
func (r *Roots) Aborted(c *extent.Checkpoint) { r.m.tree.Aborted(c) }
