package gc

import (
	"context"
	"maps"
	"slices"

	"strake/client/internal/compact"
	"strake/client/internal/extent"
	"strake/internal/layout"
	"strake/internal/space/collect"
	"strake/proto/pb"
)

// lookupBatch is how many segments one metadata call asks about.
const lookupBatch = 1024

// usage is what a volume's segments hold.
type usage struct {
	collect.Usage
	data, pages []extent.SegmentLive // all of the map's segments
	blocked     int64                // bytes in segments that snapshots need
	survey      compact.Survey       // the survey of those segments
}

// describe fills in the rest of u from the volume's record in the metadata service.
func (c *Collector) describe(u *usage, info *pb.Volume) {
	u.Compactable, u.Stamp, u.FailedSurveys = u.survey.Segments, info.SnapshotsStamp, c.failedSurveys
	u.Lost, u.Evacuate = segmentIDs(info.LostSegments), segmentIDs(info.Evacuate)
	u.Flatten = info.Flattening && info.Origin != 0
	u.Repackable, u.MapCost = u.survey.Repackable, u.survey.MapCost
	for _, s := range slices.Concat(u.Compactable, u.Repackable) {
		u.Newest = max(u.Newest, s.ID)
	}
	if !info.Reshaping {
		return
	}
	u.FormerHeld = u.survey.Former
	held := layout.Held{Newest: layout.Seq(info.FrozenSeq)}
	for _, s := range u.Own {
		if cached := c.segments[s.ID]; !held.Holds(cached.first) && c.isFormer(info, s.ID, cached.geometry) {
			u.Former = append(u.Former, s)
		}
	}
	for _, p := range u.Pages {
		if c.isFormer(info, p.ID, c.segments[p.ID].geometry) {
			u.FormerPages = append(u.FormerPages, p.ID)
		}
	}
}

// isFormer reports whether a segment is to be rewritten because the volume's geometry was changed.
func (c *Collector) isFormer(info *pb.Volume, id layout.SegmentID, g layout.Geometry) bool {
	return info.Reshaping && c.core.Geometry.Replaces(g, uint64(id) <= info.GeometryChangedAt)
}

func segmentIDs(list []uint64) (ids []layout.SegmentID) {
	for _, id := range list {
		ids = append(ids, layout.SegmentID(id))
	}
	return ids
}

func geometryOf(g *pb.Geometry) layout.Geometry {
	return layout.Geometry{K: uint8(g.GetK()), M: uint8(g.GetM())}
}

// measure counts the volume's live blocks by segment.
func (c *Collector) measure(ctx context.Context, held layout.Held) (u usage, err error) {
	if err := c.cfg.Map.Settle(ctx); err != nil {
		return u, err
	}
	data, err := c.cfg.Map.DataSegments(ctx)
	if err != nil {
		return u, err
	}
	pages, err := c.cfg.Map.MapSegments(ctx)
	if err != nil {
		return u, err
	}
	if err := c.updateCache(ctx, slices.Concat(data, pages)); err != nil {
		return u, err
	}
	u.Head, u.data, u.pages = c.cfg.Map.Applied(), data, pages
	for _, s := range slices.Concat(data, pages) {
		u.Newest = max(u.Newest, s.Segment)
	}
	for _, s := range data {
		if info, exists := c.segments[s.Segment]; exists {
			u.add(s, info, held)
		}
	}
	for _, s := range pages {
		switch info, exists := c.segments[s.Segment]; {
		case exists && !info.own:
			if s.Blocks > 0 {
				u.InheritedPages = append(u.InheritedPages, s.Segment)
			}
		case info.sealed:
			u.Pages = append(u.Pages, collect.Pages{ID: s.Segment, Live: layout.BlockCount(s.Blocks), Stored: info.stored, Shards: info.shards})
		default:
			u.UnsealedPages += layout.BlockCount(s.Blocks)
		}
	}
	return u, nil
}

// add classifies a data segment. A segment that a snapshot holds is needed however little of it is live, unless the
// snapshot is likely to be removed.
func (u *usage) add(s extent.SegmentLive, info segmentInfo, held layout.Held) {
	segment := collect.Segment{ID: s.Segment, Live: layout.BlockCount(s.Blocks), Stored: info.stored, Shards: info.shards, Last: info.last}
	switch {
	case !info.own:
		if s.Blocks > 0 {
			u.Inherited = append(u.Inherited, segment)
		}
	case !info.sealed:
		u.Unsealed += segment.Live
	case held.Holds(info.first) && s.Blocks > 0:
		u.blocked += info.stored
		segment.Held = true
		if held.Rolls(info.first) {
			u.Own = append(u.Own, segment)
		} else {
			u.Held = append(u.Held, segment)
		}
	default:
		u.Own = append(u.Own, segment)
	}
}

// segmentCache caches the metadata service's records of the map's segments. The entry of a
// sealed segment never changes.
type segmentCache map[layout.SegmentID]segmentInfo

type segmentInfo struct {
	own         bool // the segment belongs to this volume, not to an ancestor
	sealed      bool
	isMap       bool
	first, last layout.Seq
	shards      int
	geometry    layout.Geometry
	stored      int64 // bytes on all shards
}

// updateCache makes the cache hold the listed segments that still exist, and tells the map to forget the others.
func (c *Collector) updateCache(ctx context.Context, list []extent.SegmentLive) error {
	listed := map[layout.SegmentID]bool{}
	var unknown []layout.SegmentID
	for _, s := range list {
		listed[s.Segment] = true
		if !c.segments[s.Segment].sealed {
			unknown = append(unknown, s.Segment)
		}
	}
	maps.DeleteFunc(c.segments, func(id layout.SegmentID, _ segmentInfo) bool { return !listed[id] })
	c.segments.forgetUnsealed()
	if err := c.segments.lookUp(ctx, &c.cfg, unknown); err != nil {
		return err
	}
	c.cfg.Map.Forget(slices.DeleteFunc(unknown, func(id layout.SegmentID) bool {
		_, exists := c.segments[id]
		return exists
	})...)
	return nil
}

func (c segmentCache) forgetUnsealed() {
	maps.DeleteFunc(c, func(_ layout.SegmentID, info segmentInfo) bool { return !info.sealed })
}

// lookUp adds those of the segments that still exist.
func (c segmentCache) lookUp(ctx context.Context, cfg *Config, segments []layout.SegmentID) error {
	for ids := range slices.Chunk(segments, lookupBatch) {
		found, err := cfg.Catalog.Locate(ctx, ids)
		if err != nil {
			return err
		}
		for _, s := range found {
			c[layout.SegmentID(s.Id)] = infoOf(cfg.Volume, s)
		}
	}
	return nil
}

func infoOf(volume layout.VolumeID, s *pb.Segment) segmentInfo {
	info := segmentInfo{own: layout.VolumeID(s.Volume) == volume, sealed: s.Seal != nil, isMap: s.Map, shards: len(s.GetSeal().GetShards()),
		geometry: geometryOf(s.GetGeometry()), first: layout.Seq(s.GetSeal().GetFirstSeq()), last: layout.Seq(s.GetSeal().GetLastSeq())}
	for _, shard := range s.GetSeal().GetShards() {
		info.stored += int64(shard.Length)
	}
	return info
}
