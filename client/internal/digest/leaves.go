package digest

import (
	"context"
	"crypto/sha256"
	"runtime"
	"slices"

	"golang.org/x/sync/errgroup"

	"strake/client/internal/content"
	"strake/internal/layout"
	"strake/internal/membudget"
	"strake/proto/pb"
)

// scanBytes is the memory of one scan.
const scanBytes = scanAhead * scanPiece

// hashLeaves computes the digests of a snapshot. It updates the cache as it goes, so that an
// interrupted computation is not lost.
func hashLeaves(ctx context.Context, v Volume, cache *leafCache, report *reporter) (*digests, error) {
	var ranges []layout.Range
	if err := eachLeaf(ctx, v, func(blocks layout.Range) { ranges = append(ranges, blocks) }); err != nil {
		return nil, err
	}
	report.begin(ctx, ranges)
	all, listed := &digests{}, &pb.TagLeaves{}
	for batch := range slices.Chunk(ranges, pb.MaxLeaves) {
		leaves, err := hashBatch(ctx, v, batch, cache, report)
		if err != nil {
			return nil, err
		}
		for i, leaf := range leaves {
			all.v1.AddLeaf([sha256.Size]byte(leaf.HashV1), leaf.BlocksV1)
			all.v2.AddLeaf([sha256.Size]byte(leaf.HashV2), leaf.BlocksV2)
			if leaf.BlocksV2 > 0 {
				listed.Numbers, listed.Hashes = append(listed.Numbers, leafNumber(batch[i])), append(listed.Hashes, leaf.HashV2...)
			}
		}
	}
	report.finish(ctx, listed)
	return all, nil
}

// hashBatch returns the hashes of some leaves. It reads and hashes the uncached leaves in parallel, on as
// many cores as the process's memory budget allows.
func hashBatch(ctx context.Context, v Volume, batch []layout.Range, cache *leafCache, report *reporter) ([]*pb.Leaf, error) {
	keys := make([]*pb.LeafKey, len(batch))
	for i, blocks := range batch {
		extents, err := v.Lookup(ctx, blocks)
		if err != nil {
			return nil, err
		}
		keys[i] = keyOf(blocks, extents)
	}
	known := cache.find(ctx, keys)

	scans, release := reserveScans()
	defer release()
	group, groupCtx := errgroup.WithContext(ctx)
	group.SetLimit(scans)
	var leaves, fresh []*pb.Leaf
	for i, blocks := range batch {
		leaf := known[leafNumber(blocks)]
		if leaf == nil {
			leaf = &pb.Leaf{Key: keys[i]}
			group.Go(func() error {
				defer report.advance(groupCtx, blocks.Count)
				return hashLeaf(groupCtx, v, blocks, leaf)
			})
			if keys[i] != nil {
				fresh = append(fresh, leaf)
			}
		} else {
			report.advance(ctx, blocks.Count)
		}
		leaves = append(leaves, leaf)
	}
	if err := group.Wait(); err != nil {
		return nil, err
	}
	cache.store(ctx, fresh)
	return leaves, nil
}

func hashLeaf(ctx context.Context, v Volume, blocks layout.Range, into *pb.Leaf) error {
	var d digests
	err := scan(ctx, v, blocks, func(p []byte, off int64) error {
		d.add(p, off)
		return nil
	})
	v1, blocksV1 := d.v1.EndLeaf()
	v2, blocksV2 := d.v2.EndLeaf()
	into.HashV1, into.BlocksV1 = v1[:], blocksV1
	into.HashV2, into.BlocksV2 = v2[:], blocksV2
	return err
}

// reserveScans returns how many scans may run at once. The first needs no budget.
func reserveScans() (scans int, release func()) {
	budget := membudget.Process()
	further := max(0, min(int64(runtime.GOMAXPROCS(0)-1), budget.Free()/scanBytes))
	taken := budget.Take(further * scanBytes)
	if !taken {
		further = 0
	}
	return 1 + int(further), func() { budget.Add(further * scanBytes) }
}

// eachLeaf visits the leaves that have allocated blocks, in ascending order.
func eachLeaf(ctx context.Context, v Volume, visit func(layout.Range)) error {
	all, next := whole(v), layout.BlockNumber(0)
	for e, err := range v.Allocated(ctx, all) {
		if err != nil {
			return err
		}
		for next = max(next, e.Start-e.Start%content.LeafBlocks); next < e.End(); next += content.LeafBlocks {
			if ctx.Err() != nil {
				return ctx.Err()
			}
			visit(layout.Range{Start: next, Count: min(content.LeafBlocks, layout.BlockCount(all.End()-next))})
		}
	}
	return nil
}
