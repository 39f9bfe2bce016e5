package digest

import (
	"cmp"
	"context"
	"runtime"

	"golang.org/x/sync/errgroup"

	"strake/client/internal/content"
	"strake/internal/layout"
	"strake/internal/membudget"
)

// scanBytes is the memory of one scan.
const scanBytes = scanAhead * scanPiece

// hashLeaves computes the digests of a snapshot on all cores, as far as the process's memory budget
// allows. The leaves are independent, so each gets a scan of its own.
func hashLeaves(ctx context.Context, v Volume) (*digests, error) {
	scans, release := reserveScans()
	defer release()
	group, ctx := errgroup.WithContext(ctx)
	group.SetLimit(scans)
	var leaves []*digests
	listErr := eachLeaf(ctx, v, func(blocks layout.Range) {
		leaf := &digests{}
		leaves = append(leaves, leaf)
		group.Go(func() error {
			return scan(ctx, v, blocks, func(p []byte, off int64) error {
				leaf.add(p, off)
				return nil
			})
		})
	})
	if err := cmp.Or(group.Wait(), listErr); err != nil {
		return nil, err
	}
	all := &digests{}
	for _, leaf := range leaves {
		all.v1.Append(&leaf.v1)
		all.v2.Append(&leaf.v2)
	}
	return all, nil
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
