package compact

import (
	"context"
	"maps"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/client/internal/volmap"
	"strake/internal/layout"
	"strake/internal/space/collect"
	"strake/proto/pb"
)

const (
	// traceStep is how many segments are traced (see trace.go) at once, which bounds the memory used for
	// tracing.
	traceStep = 16
	// maxHolders is how many snapshots one command can give new maps.
	maxHolders = 1024
)

// Request is what the collector knows of the volume.
type Request struct {
	// Version changes whenever the snapshots do, or a segment that they hold is sealed.
	Version     uint64
	Data, Pages []extent.SegmentLive // the live counts of the head
	Least       int64                // garbage of up to this many bytes is not worth measuring
	Geometry    layout.Geometry      // the widest geometry that copies can get now
	Busy        bool                 // the application is writing: do not remeasure segments merely because the head changed
	Reshaping   bool                 // the volume is changing its geometry: measure even if there is little garbage
	Shape       collect.Shape        // also measure if this selects any segments for repacking
}

// Survey describes the segments that snapshots hold.
type Survey struct {
	// Segments lists the segments that can be compacted. Live counts the blocks that any view needs. A view
	// is a snapshot or the head.
	Segments []collect.Segment
	// Former lists the compactable segments that have a former geometry of the volume.
	Former []collect.Segment
	// Repackable lists all compactable data segments, if the request's Shape selects any.
	Repackable []collect.Segment
	// MapCost is the most space that new maps for all snapshots take.
	MapCost int64
	// InUse has the segments that cannot be compacted, because one of their snapshots may not get a new map
	// now.
	InUse map[layout.SegmentID]bool
	// Exclusive is what each snapshot alone refers to, as of Stamp. It is nil if the amount is negligible.
	Exclusive []*pb.SnapshotSpace
	Stamp     uint64
}

// measure counts the blocks of a data segment that the views refer to.
type measure struct {
	views     []uint64 // the IDs of the views that the measure depends on; 0 is the head
	headLive  uint64   // the head's live count, if the head is one of those views
	live      layout.BlockCount
	exclusive map[uint64]layout.BlockCount // by snapshot
}

// Survey measures the segments that snapshots hold. It loads only the maps of snapshots whose
// neighbours or segments have changed since the last call.
func (c *Compactor) Survey(ctx context.Context, r Request) (s Survey, err error) {
	if err := c.refresh(ctx, r.Version); err != nil {
		return s, err
	}
	head, g := countsOf(slices.Concat(r.Data, r.Pages)), c.cfg.Writer.Geometry()
	s.InUse, s.Stamp = map[layout.SegmentID]bool{}, c.stamp
	var dataUnused, pagesUnused, stored int64
	for _, seg := range c.segments {
		if seg.Holders > maxHolders || slices.ContainsFunc(c.holders(seg), (*pb.HoldingSnapshot).GetInUse) {
			s.InUse[layout.SegmentID(seg.Id)] = true
		}
		unused := max(0, int64(seg.Stored)-collect.Needs(layout.BlockCount(head[layout.SegmentID(seg.Id)]), g))
		stored += int64(seg.Stored)
		if seg.Map {
			pagesUnused += unused
		} else {
			dataUnused += unused
		}
	}
	s.MapCost = c.mapCost(r.Pages, g)
	if list := c.movableData(s.InUse); len(r.Shape.Narrow(list))+len(r.Shape.Small(list)) > 0 {
		if err := c.measureData(ctx, head, r.Busy); err != nil {
			return s, err
		}
		s.Repackable = c.movableData(s.InUse)
	}
	if dataUnused+pagesUnused <= r.Least && !r.Reshaping {
		return s, nil
	}
	if err := c.measureData(ctx, head, r.Busy); err != nil {
		return s, err
	}
	withPages := pagesUnused > max(r.Least/2, stored/32)
	if withPages || r.Reshaping {
		err = c.measurePages(ctx)
	}
	s.Segments, s.Former = c.compactable(s.InUse, head, withPages)
	s.Exclusive = c.exclusive(g)
	for i := range s.Segments {
		seg := &s.Segments[i]
		if blocks, ok := c.packed[uint64(seg.ID)]; ok && seg.Live >= blocks && seg.Shards >= r.Geometry.Shards() {
			seg.Stored = min(seg.Stored, collect.Needs(seg.Live, r.Geometry))
		}
	}
	if garbage, _ := collect.Garbage(s.Segments, g); garbage <= s.MapCost {
		s.Segments = nil
	}
	return s, err
}

func countsOf(list []extent.SegmentLive) map[layout.SegmentID]uint64 {
	counts := make(map[layout.SegmentID]uint64, len(list))
	for _, s := range list {
		counts[s.Segment] = s.Blocks
	}
	return counts
}

// forgetGone drops the cached measurements of segments and snapshots that are no longer listed.
func (c *Compactor) forgetGone() {
	segments, snapshots := map[uint64]bool{}, map[uint64]bool{}
	for _, s := range c.segments {
		segments[s.Id] = true
	}
	for _, s := range c.snapshots {
		snapshots[s.Id] = true
	}
	maps.DeleteFunc(c.measured, func(id uint64, _ measure) bool { return !segments[id] })
	maps.DeleteFunc(c.packed, func(id uint64, _ layout.BlockCount) bool { return !segments[id] })
	maps.DeleteFunc(c.pages, func(id uint64, _ map[layout.SegmentID]uint64) bool { return !snapshots[id] })
}

// mapCost returns the space that a copy of the volume's map for each snapshot and clone takes.
// The maps stop sharing the pages that a compaction changes, so it is not worth compacting less garbage
// than this cost.
func (c *Compactor) mapCost(pages []extent.SegmentLive, g layout.Geometry) int64 {
	var blocks uint64
	for _, s := range pages {
		blocks += s.Blocks
	}
	var views int64
	for _, s := range c.snapshots {
		if !s.InUse {
			views += 1 + int64(s.Dependents)
		}
	}
	return views * collect.Needs(layout.BlockCount(blocks), g)
}

// measureData measures each data segment, unless the views that its last measure depends on are unchanged.
// A segment that is older than all the snapshots that hold it needs only their live counts. The others must
// be traced block by block.
func (c *Compactor) measureData(ctx context.Context, head map[layout.SegmentID]uint64, busy bool) error {
	var counted, traced []*pb.HeldSegment
	for _, s := range c.segments {
		old, now := c.measured[s.Id], c.unmeasured(s, head)
		switch {
		case s.Map || slices.Equal(old.views, now.views) && (busy || old.headLive == now.headLive):
		case c.snapshots[s.FirstHolder].Seq >= s.LastSeq:
			counted = append(counted, s)
		default:
			traced = append(traced, s)
		}
	}
	for step := range slices.Chunk(traced, traceStep) {
		traces, err := c.traceAll(ctx, step, true)
		if err != nil {
			return err
		}
		for i, s := range step {
			m := c.unmeasured(s, head)
			traces[i].eachRun(func(run clean.Live, first, last int) {
				m.live += run.Count
				if first == last && first != c.head() {
					m.exclusive[c.snapshots[first].Id] += run.Count
				}
			})
			c.measured[s.Id] = m
		}
	}
	return c.count(ctx, counted, head)
}

// unmeasured returns a measure that has only its dependencies set: views and headLive.
func (c *Compactor) unmeasured(s *pb.HeldSegment, head map[layout.SegmentID]uint64) measure {
	m := measure{exclusive: map[uint64]layout.BlockCount{}}
	for _, view := range c.viewsToScan(s, true) {
		if view == c.head() {
			m.views, m.headLive = append(m.views, 0), head[layout.SegmentID(s.Id)]
		} else {
			m.views = append(m.views, c.snapshots[view].Id)
		}
	}
	return m
}

// count measures segments without tracing. The oldest snapshot that holds a segment refers to all its live
// blocks, and those that the next view lacks are exclusive to that snapshot.
func (c *Compactor) count(ctx context.Context, segments []*pb.HeldSegment, head map[layout.SegmentID]uint64) error {
	byView, counts := map[int][]uint64{}, map[uint64][]uint64{}
	for _, s := range segments {
		for _, view := range c.viewsToScan(s, true) {
			byView[view] = append(byView[view], s.Id)
		}
	}
	for _, view := range slices.Sorted(maps.Keys(byView)) {
		live := head
		err := c.withView(ctx, view, func(m *volmap.Map) (err error) {
			if view != c.head() {
				live, err = liveCounts(ctx, m)
			}
			return err
		})
		if err != nil {
			return err
		}
		for _, id := range byView[view] {
			counts[id] = append(counts[id], live[layout.SegmentID(id)])
		}
	}
	for _, s := range segments {
		m, n := c.unmeasured(s, head), append(counts[s.Id], 0)
		m.live, m.exclusive[m.views[0]] = layout.BlockCount(n[0]), layout.BlockCount(n[0]-min(n[0], n[1]))
		c.measured[s.Id] = m
	}
	return nil
}

// liveCounts returns a snapshot's exact number of blocks in each data segment.
func liveCounts(ctx context.Context, m *volmap.Map) (map[layout.SegmentID]uint64, error) {
	if err := m.SettleAll(ctx); err != nil {
		return nil, err
	}
	list, err := m.DataSegments(ctx)
	return countsOf(list), err
}

// measurePages counts each snapshot's blocks in the map segments, unless the counts are already cached.
func (c *Compactor) measurePages(ctx context.Context) error {
	for _, s := range c.snapshots {
		if c.pages[s.Id] != nil {
			continue
		}
		err := c.withSnapshot(ctx, s, func(m *volmap.Map, _ bool) error {
			list, err := m.MapSegments(ctx)
			if err == nil {
				c.pages[s.Id] = countsOf(list)
			}
			return err
		})
		if err != nil {
			return err
		}
	}
	return nil
}

// describe returns a held segment with the live data blocks that were last measured.
func (c *Compactor) describe(s *pb.HeldSegment) collect.Segment {
	return collect.Segment{ID: layout.SegmentID(s.Id), Live: c.measured[s.Id].live, Stored: int64(s.Stored), Shards: int(s.Shards), Last: layout.Seq(s.LastSeq),
		Compact: true, Cloned: slices.ContainsFunc(c.holders(s), func(h *pb.HoldingSnapshot) bool { return h.Dependents > 0 })}
}

// movableData lists the data segments that are not in use.
func (c *Compactor) movableData(inUse map[layout.SegmentID]bool) (list []collect.Segment) {
	for _, s := range c.segments {
		if !s.Map && !inUse[layout.SegmentID(s.Id)] {
			list = append(list, c.describe(s))
		}
	}
	return list
}

// compactable lists the measured segments that are not in use. A map page counts once for each
// view that has it, because each gets its own copy.
func (c *Compactor) compactable(inUse map[layout.SegmentID]bool, head map[layout.SegmentID]uint64, withPages bool) (list, former []collect.Segment) {
	for _, s := range c.segments {
		out := c.describe(s)
		if s.Map {
			out.Live, out.Last = layout.BlockCount(head[out.ID]), c.covers
			for _, holder := range c.holders(s) {
				out.Live += layout.BlockCount(c.pages[holder.Id][out.ID])
			}
		}
		if s.Former && !inUse[out.ID] {
			former = append(former, out)
		}
		if out.Cloned && out.Live > 0 && out.Stored <= c.largestCopy(s, out.Live) {
			continue
		}
		if !inUse[out.ID] && (withPages || !s.Map) {
			list = append(list, out)
		}
	}
	return list, former
}

// largestCopy returns an upper bound on the space that a copy of a segment's live blocks takes. Each block
// of a map page may take a whole row, and the data of each view may end in a partial row. The caller skips
// a segment that clones share unless it is larger than this bound. Updating the clones' maps starts another
// collection, so a copy that gains nothing would be repeated for ever.
func (c *Compactor) largestCopy(s *pb.HeldSegment, live layout.BlockCount) int64 {
	row := layout.BlockSize * int64(s.Shards)
	if s.Map {
		return int64(live) * row
	}
	return collect.Needs(live, c.cfg.Writer.Geometry()) + min(int64(s.Holders), int64(live))*row
}

// exclusive adds up what each snapshot alone refers to. It skips snapshots that are in use or have
// dependents, because removing them frees nothing.
func (c *Compactor) exclusive(g layout.Geometry) (list []*pb.SnapshotSpace) {
	sums := map[uint64]layout.BlockCount{}
	for _, m := range c.measured {
		for id, blocks := range m.exclusive {
			sums[id] += blocks
		}
	}
	for _, s := range c.snapshots {
		if !s.InUse && s.Dependents == 0 {
			list = append(list, &pb.SnapshotSpace{Snapshot: s.Id, Bytes: uint64(collect.Needs(sums[s.Id], g))})
		}
	}
	return list
}
