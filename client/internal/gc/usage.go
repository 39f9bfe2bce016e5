package gc

import (
	"context"
	"maps"
	"slices"

	"strake/client/internal/compact"
	"strake/client/internal/extent"
	"strake/client/internal/gc/clean"
	"strake/internal/layout"
	"strake/proto/pb"
)

// lookupBatch is how many segments one metadata call asks about.
const lookupBatch = 1024

// usage is what a volume's segments hold.
type usage struct {
	candidates     []clean.Segment      // own, sealed, and needed by no lasting snapshot
	held           []clean.Segment      // own, sealed, and needed by a lasting snapshot
	pages          []clean.Pages        // own sealed map segments
	inherited      []clean.Segment      // of ancestors, with live blocks
	inheritedPages []layout.SegmentID   // map segments of ancestors, with live pages
	blocked        int64                // bytes in segments that snapshots need
	unsealed       layout.BlockCount    // live blocks in own unsealed segments
	unsealedPages  layout.BlockCount    // and pages
	data, allPages []extent.SegmentLive // all of the map's segments
	survey         compact.Survey       // of the segments that snapshots hold
	head           layout.Seq           // the log's last seq
}

// assess measures the volume and reports its garbage. It first seals the segments whose unused
// space others need, or whose garbage would otherwise stay for as long as the volume is idle.
func (c *Collector) assess(ctx context.Context, s *state) (info *pb.Volume, u usage, err error) {
	for seal, again := c.unneeded(), true; again; {
		shortage := c.pressure.GetShortage()
		c.geometry = c.pressure.geometry(c.cfg.Geometry)
		s.measured, s.version.consumed = c.cfg.Map.Applied(), c.cfg.Writer.Consumed()
		if len(seal) > 0 {
			if err := c.cfg.Writer.Seal(ctx, seal); err != nil {
				return nil, u, err
			}
		}
		c.pressure.returned = shortage
		if info, err = c.cfg.Catalog.Volume(ctx, c.cfg.Volume); err != nil {
			return nil, u, err
		}
		if seal = c.followGeometry(info); len(seal) > 0 {
			continue
		}
		s.version.snapshots = info.SnapshotsStamp
		if u, err = c.measure(ctx, layout.Held{Newest: layout.Seq(info.FrozenSeq), Outlived: layout.Seq(info.OutlivedSeq)}); err != nil {
			return nil, u, err
		}
		if seal = nil; !s.busy && !s.sealed {
			if s.sealed, seal = true, c.wasteful(&u); len(seal) > 0 {
				continue
			}
		}
		if c.survey(ctx, &u, s, info) {
			continue
		}
		if err := c.report(ctx, c.describe(&u, info), s.measured, info.Pressed); err != nil {
			return nil, u, err
		}
		if again = c.pressure.Shortage != 0 && c.pressure.Shortage != shortage; again {
			seal = c.unneeded()
		}
		again = again || c.geometry != c.pressure.geometry(c.cfg.Geometry)
	}
	return info, u, nil
}

// describe returns the report of a usage.
func (c *Collector) describe(u *usage, info *pb.Volume) *pb.ReportSpaceRequest {
	g := c.cfg.Geometry
	garbage, _ := clean.Garbage(slices.Concat(clean.Free(u.candidates), u.survey.Segments), g)
	live := u.unsealed + u.unsealedPages
	for _, segment := range clean.Free(u.candidates) {
		live += segment.Live
	}
	for _, p := range u.pages {
		live, garbage = live+p.Live, garbage+max(0, p.Stored-clean.Needs(p.Live, g))
	}
	reclaimable := clean.Reclaimable(c.skipped.readable(c.emptiable(u, info, true)), c.geometry)
	if reclaimable <= min(c.cfg.Idle.Least, clean.Short.Least) {
		reclaimable = 0
	}
	return &pb.ReportSpaceRequest{Needed: uint64(clean.Needs(live, g)), Garbage: uint64(garbage), Reclaimable: uint64(reclaimable),
		Unmeasured: c.failedSurveys > 0 && c.failedSurveys <= transientFailures, DataShards: uint32(c.geometry.K), VolumeStamp: info.SnapshotsStamp,
		WriteLimit: uint64(c.limit), Exclusive: u.survey.Exclusive, SnapshotsStamp: u.survey.Stamp}
}

// emptiable returns the segments that a round may choose from. With now it counts only the space
// that writes can use soon: none that a snapshot keeps, and none on servers that are down.
func (c *Collector) emptiable(u *usage, info *pb.Volume, now bool) []clean.Segment {
	list := slices.Concat(u.candidates, slices.DeleteFunc(slices.Clone(u.survey.Segments), func(s clean.Segment) bool {
		// Copies for clones stay out of the collectors' reserve, because a clone may be slow to catch up.
		return slices.Contains(info.GetLostSegments(), uint64(s.ID)) || s.Cloned && uint64(clean.Needs(s.Live, c.geometry)) > c.pressure.GetRoom()
	}))
	if !now {
		return list
	}
	up := c.pressure.geometry(c.cfg.Geometry).Shards()
	for i := range list {
		if s := &list[i]; s.Shards > up {
			s.Stored = s.Stored / int64(s.Shards) * int64(up)
		} else if up == c.cfg.Geometry.Shards() { // on average
			s.Stored -= s.Stored / 1000 * int64(c.pressure.GetDownPermille())
		}
	}
	return clean.Free(list)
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
	u.head, u.data, u.allPages = c.cfg.Map.Applied(), data, pages
	for _, s := range data {
		if info, exists := c.segments[s.Segment]; exists {
			u.add(s, info, held)
		}
	}
	for _, s := range pages {
		switch info, exists := c.segments[s.Segment]; {
		case exists && !info.own:
			if s.Blocks > 0 {
				u.inheritedPages = append(u.inheritedPages, s.Segment)
			}
		case info.sealed:
			u.pages = append(u.pages, clean.Pages{ID: s.Segment, Live: layout.BlockCount(s.Blocks), Stored: info.stored})
		default:
			u.unsealedPages += layout.BlockCount(s.Blocks)
		}
	}
	return u, nil
}

// add files a data segment. One that a snapshot holds is needed however little of it is
// live, unless the snapshot is likely to be removed.
func (u *usage) add(s extent.SegmentLive, info segmentInfo, held layout.Held) {
	segment := clean.Segment{ID: s.Segment, Live: layout.BlockCount(s.Blocks), Stored: info.stored, Shards: info.shards, Last: info.last}
	switch {
	case !info.own:
		if s.Blocks > 0 {
			u.inherited = append(u.inherited, segment)
		}
	case !info.sealed:
		u.unsealed += segment.Live
	case held.Holds(info.first) && s.Blocks > 0:
		u.blocked += info.stored
		if segment.Held = true; held.Rolls(info.first) {
			u.candidates = append(u.candidates, segment)
		} else {
			u.held = append(u.held, segment)
		}
	default:
		u.candidates = append(u.candidates, segment)
	}
}

// segmentCache keeps what the metadata service said of the map's segments. The entry of a
// sealed segment never changes.
type segmentCache map[layout.SegmentID]segmentInfo

type segmentInfo struct {
	own         bool // of this volume, not of an ancestor
	sealed      bool
	isMap       bool
	first, last layout.Seq
	shards      int
	geometry    layout.Geometry
	stored      int64 // bytes on all shards
}

// updateCache makes the cache hold those of the listed segments that exist, and has the map
// forget the others.
func (c *Collector) updateCache(ctx context.Context, list []extent.SegmentLive) error {
	listed := map[layout.SegmentID]bool{}
	var unknown []layout.SegmentID
	for _, s := range list {
		if listed[s.Segment] = true; !c.segments[s.Segment].sealed {
			unknown = append(unknown, s.Segment)
		}
	}
	maps.DeleteFunc(c.segments, func(id layout.SegmentID, info segmentInfo) bool { return !listed[id] || !info.sealed })
	for ids := range slices.Chunk(unknown, lookupBatch) {
		found, err := c.cfg.Catalog.Locate(ctx, ids)
		if err != nil {
			return err
		}
		for _, s := range found {
			c.segments[layout.SegmentID(s.Id)] = infoOf(c.cfg.Volume, s)
		}
	}
	c.cfg.Map.Forget(slices.DeleteFunc(unknown, func(id layout.SegmentID) bool {
		_, exists := c.segments[id]
		return exists
	})...)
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
