package gc

import (
	"context"
	"slices"

	"strake/client/internal/gc/clean"
	"strake/internal/layout"
	"strake/proto/pb"
)

// attempt is one way to empty a segment of a former geometry. A collection tries each once.
type attempt struct {
	segment layout.SegmentID
	compact bool
}

// isFormer reports whether a segment is to be rewritten because the volume's geometry was changed.
func (c *Collector) isFormer(info *pb.Volume, id layout.SegmentID, g layout.Geometry) bool {
	return info.Reshaping && c.cfg.Geometry.Replaces(g, uint64(id) <= info.GeometryChangedAt)
}

// followGeometry takes over the volume's geometry, and returns the unsealed segments that have a former one.
func (c *Collector) followGeometry(info *pb.Volume) (former []layout.SegmentID) {
	c.reshaping = info.Reshaping
	if g := geometryOf(info.GetGeometry()); g != c.cfg.Geometry && g.Valid() {
		c.cfg.Geometry, c.geometry = g, c.pressure.geometry(g)
		c.cfg.Writer.SetGeometry(g)
		c.cfg.Writer.CloseCold()
	}
	if !info.Reshaping {
		return nil
	}
	data, pages := c.cfg.Writer.Unsealed()
	for _, s := range slices.Concat(data, pages) {
		if c.isFormer(info, s.ID, s.Geometry) {
			former = append(former, s.ID)
		}
	}
	return former
}

func geometryOf(g *pb.Geometry) layout.Geometry {
	return layout.Geometry{K: uint8(g.GetK()), M: uint8(g.GetM())}
}

// planReshaping plans a round that empties segments of a former geometry: first those that the head alone needs, then
// those that snapshots hold. It returns nil if none is left, or the cell cannot store the new geometry now.
func (c *Collector) planReshaping(ctx context.Context, u *usage, s *state, info *pb.Volume) (*round, error) {
	if !info.Reshaping || c.geometry != c.cfg.Geometry {
		return nil, nil
	}
	if s.reshaped == nil {
		s.reshaped = map[attempt]bool{}
	}
	held, r := layout.Held{Newest: layout.Seq(info.FrozenSeq)}, &round{}
	c.takeFormer(r, s, info, slices.DeleteFunc(slices.Clone(u.candidates), func(v clean.Segment) bool {
		return held.Holds(c.segments[v.ID].first) || !c.isFormer(info, v.ID, c.segments[v.ID].geometry)
	}))
	for _, p := range u.pages {
		if id := p.ID; !s.reshaped[attempt{id, false}] && c.isFormer(info, id, c.segments[id].geometry) && !slices.Contains(info.LostSegments, uint64(id)) {
			r.mapSegments, s.reshaped[attempt{id, false}] = append(r.mapSegments, id), true
		}
	}
	if r.isEmpty() {
		r.Compacted = true
		c.takeFormer(r, s, info, u.survey.Former)
	}
	if r.isEmpty() {
		return nil, nil
	}
	if len(r.victims) > 0 && !r.Compacted {
		if g, _, err := c.cfg.Writer.RelocationRoom(ctx); err != nil || g != c.cfg.Geometry {
			return nil, err
		}
	}
	return r, nil
}

// takeFormer adds as many segments to a round as it may move, and as there is room for. A geometry that takes more
// space than the old one leaves the headroom alone.
func (c *Collector) takeFormer(r *round, s *state, info *pb.Volume, list []clean.Segment) {
	var live layout.BlockCount
	var stored int64
	for _, v := range c.skipped.filter(list, c.cfg.RT.Now(), false) {
		if s.reshaped[attempt{v.ID, r.Compacted}] || slices.Contains(info.LostSegments, uint64(v.ID)) {
			continue
		}
		needs, p := clean.Needs(live+v.Live, c.geometry), &c.pressure
		room := int64(p.GetRoom())
		if needs > stored+v.Stored {
			room -= int64(p.GetHeadroom())
		}
		if v.Live > 0 && p.GetHeadroom() > 0 && needs > room {
			continue
		}
		if len(r.victims) > 0 && ((live+v.Live).Bytes() > c.maxBytes(s) || r.Compacted && (s.oneByOne || len(r.victims) == maxCompacted)) {
			return
		}
		if s.reshaped[attempt{v.ID, r.Compacted}] = true; v.Live == 0 && !r.Compacted {
			r.dead = append(r.dead, v.ID)
		} else {
			r.victims, live, stored = append(r.victims, v.ID), live+v.Live, stored+v.Stored
		}
	}
}
