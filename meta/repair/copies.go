package repair

import (
	"maps"
	"slices"
	"sync"

	"google.golang.org/protobuf/proto"

	"strake/internal/layout"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// maxCopies limits the old copies that are remembered for one segment.
const maxCopies = 8

// oldCopies remembers older generations of shards that are marked lost. If a shard was rebuilt with holes,
// the copy that it replaced may come back and supply the missing blocks. Chunk servers list what they hold
// in their sweeps, so a new leader learns of the copies again. The zero value is ready, and safe for
// concurrent use.
type oldCopies struct {
	mu sync.Mutex
	by map[layout.SegmentID][]*pb.ShardRef // guarded by mu
}

// wantedCopy reports whether a shard on a device is another copy of a shard that is marked lost.
func wantedCopy(view *state.View, ref *pb.ShardRef) bool {
	seg, placed := placedIn(view, ref)
	return !placed && int(ref.GetShard()) < len(seg.Placements) && seg.Lost.Has(wire.ShardAt(ref).Shard) && view.Needed(&seg)
}

// note remembers the wanted copies among a server's shards, and reports whether there are any.
func (c *oldCopies) note(view *state.View, refs []*pb.ShardRef) (found bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.by == nil {
		c.by = map[layout.SegmentID][]*pb.ShardRef{}
	}
	maps.DeleteFunc(c.by, func(id layout.SegmentID, _ []*pb.ShardRef) bool {
		seg, _ := view.Segment(id)
		return seg.Lost == 0
	})
	for _, ref := range refs {
		id := wire.ShardAt(ref).Segment
		if !wantedCopy(view, ref) || c.by[id] == nil && len(c.by) >= MaxReports {
			continue
		}
		list := append(slices.DeleteFunc(c.by[id], func(o *pb.ShardRef) bool { return proto.Equal(o, ref) }), ref)
		c.by[id], found = list[max(0, len(list)-maxCopies):], true
	}
	return found
}

// of lists a segment's copies.
func (c *oldCopies) of(id layout.SegmentID) []*pb.ShardRef {
	c.mu.Lock()
	defer c.mu.Unlock()
	return slices.Clone(c.by[id])
}
