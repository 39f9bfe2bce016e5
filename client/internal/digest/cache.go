package digest

import (
	"context"
	"crypto/sha256"
	"encoding/binary"

	"strake/client/internal/content"
	"strake/client/internal/extent"
	"strake/internal/layout"
	"strake/proto/pb"
)

// minCachedBlocks is the least data (4 MiB) for which a leaf is worth a record in the metadata.
const minCachedBlocks = 1024

// leafCache is one tag's view of the leader's cache of leaf hashes. A digest does not depend on it,
// so after an error the cache simply stops finding and storing leaves.
type leafCache struct {
	leader pb.LeafHashesClient // nil if there is no cache
	tag    uint64
}

// find returns the known leaves by their numbers. It ignores nil keys.
func (c *leafCache) find(ctx context.Context, keys []*pb.LeafKey) map[uint64]*pb.Leaf {
	request := &pb.FindLeafHashesRequest{Snapshot: c.tag}
	for _, key := range keys {
		if key != nil {
			request.Keys = append(request.Keys, key)
		}
	}
	if c.leader == nil || len(request.Keys) == 0 {
		return nil
	}
	reply, err := c.leader.FindLeafHashes(ctx, request)
	if err != nil {
		c.leader = nil
		return nil
	}
	known := map[uint64]*pb.Leaf{}
	for _, leaf := range reply.Leaves {
		if leaf.Valid() {
			known[leaf.Key.Number] = leaf
		}
	}
	return known
}

func (c *leafCache) store(ctx context.Context, leaves []*pb.Leaf) {
	if c.leader == nil || len(leaves) == 0 {
		return
	}
	_, err := c.leader.StoreLeafHashes(ctx, &pb.StoreLeafHashesRequest{Snapshot: c.tag, Leaves: leaves})
	if err != nil {
		c.leader = nil
	}
}

func leafNumber(blocks layout.Range) uint64 { return uint64(blocks.Start / content.LeafBlocks) }

// keyOf identifies a leaf by where its blocks are stored. It returns nil for a leaf with too little data to
// be worth caching.
func keyOf(leaf layout.Range, extents []extent.Extent) *pb.LeafKey {
	var encoded []byte
	var stored layout.BlockCount
	for _, e := range joined(extents) {
		stored += e.Count
		for _, n := range [...]uint64{uint64(e.Start), uint64(e.Count), uint64(e.Place.Segment), uint64(e.Place.Offset), uint64(e.Place.Index)} {
			encoded = binary.LittleEndian.AppendUint64(encoded, n)
		}
	}
	if stored < minCachedBlocks {
		return nil
	}
	locations := sha256.Sum256(encoded)
	return &pb.LeafKey{Number: leafNumber(leaf), Locations: locations[:]}
}

// joined drops holes, and joins contiguous extents that were split only at the boundaries of map pages.
func joined(extents []extent.Extent) (out []extent.Extent) {
	for _, e := range extents {
		last := len(out) - 1
		switch {
		case e.Zero:
		case last >= 0 && out[last].Part(out[last].Count, e.Count) == e:
			out[last].Count += e.Count
		default:
			out = append(out, e)
		}
	}
	return out
}
