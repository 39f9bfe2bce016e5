package client

import (
	"slices"
	"time"

	"strake/internal/layout"
	"strake/proto/pb"
)

// evacuate plans the next round that rids the map of segments beyond parity. Once their
// unreadable blocks have been overwritten or discarded, the rest can be moved, and the volume
// is no longer lost. Each segment is tried once in a cleaning; nil means that none is left.
func (c *cleaner) evacuate(all *census, s *situation, info *pb.Volume) *round {
	if len(info.LostSegments) == 0 {
		return nil
	}
	if s.tried == nil {
		s.tried = map[layout.SegmentID]bool{}
	}
	untried := func(id layout.SegmentID, list []uint64) bool {
		return !s.tried[id] && slices.Contains(list, uint64(id))
	}
	r := &round{inTurn: true}
	var live layout.BlockCount
	for _, one := range c.unreadable.without(slices.Concat(all.list, all.held), time.Now()) {
		switch {
		case one.Live == 0 && untried(one.ID, info.LostSegments):
			r.empty = append(r.empty, one.ID)
		case untried(one.ID, info.Evacuate) && len(r.victims) < maxUnreadable && live.Bytes() < s.most():
			r.victims, live = append(r.victims, one.ID), live+one.Live
		default:
			continue
		}
		s.tried[one.ID] = true
	}
	for _, one := range all.pages { // moving pages that cannot be read would fail every checkpoint
		if one.Live == 0 && untried(one.ID, info.LostSegments) {
			r.empty, s.tried[one.ID] = append(r.empty, one.ID), true
		}
	}
	if r.vain() {
		return nil
	}
	return r
}
