package client

import (
	"context"

	"strake/client/internal/extent"
	"strake/client/internal/recovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// loadAll builds the extent map for a writer, whose log ends at last: nobody
// else appends to it.
func (v *Volume) loadAll(ctx context.Context, r *pb.OpenVolumeReply, last layout.Seq) error {
	l, err := v.build(ctx, r)
	if err != nil {
		return err
	}
	if l.tree.Applied() != last {
		return errs.New(errs.Corrupt, "replay the log", "seq %d is missing, the log ends at %d", l.tree.Applied()+1, last)
	}
	v.install(l.tree)
	return nil
}

func (v *Volume) install(tree *extent.Map) {
	v.mu.Lock()
	defer v.mu.Unlock()
	v.tree = tree
}

// replayed is what a log was read to be.
type replayed struct {
	tree    *extent.Map
	flushed layout.Seq                      // the last seq that is known to be durable
	loose   map[layout.SegmentID]layout.Seq // of what the map shows beyond it, the last of each segment
}

// build makes an extent map of the newest root and the stripes after it, up to
// the first that is missing.
func (v *Volume) build(ctx context.Context, r *pb.OpenVolumeReply) (l replayed, err error) {
	tree, err := rootMap(r.GetRoot())
	if err != nil {
		return l, err
	}
	var cuts []recovery.Cut
	for _, k := range r.Cuts {
		cuts = append(cuts, recovery.Cut{Before: layout.Epoch(k.BeforeEpoch), Seq: layout.Seq(k.Seq)})
	}
	headers, flushed, err := v.cell.replayHeaders(ctx, tree.Covers(), r.Segments)
	if err == nil && len(r.Ancestors) > 0 {
		var more []*stripe.Header
		more, err = v.cell.ancestorHeaders(ctx, tree.Covers(), r.Ancestors)
		headers, flushed = append(headers, more...), max(flushed, layout.Seq(r.Ancestors[0].Limit))
	}
	if err != nil {
		return l, errs.Wrap(err, "replay the log after seq %d", tree.Covers())
	}
	headers = recovery.Replay(headers, cuts)
	err = apply(tree, headers)
	return replayed{tree, flushed, recovery.LastOf(headers, flushed, tree.Applied())}, err
}

// rootMap is the extent map as a root has it; the empty one where there is no root.
func rootMap(root *pb.Root) (*extent.Map, error) {
	if root.GetNumber() == 0 {
		return extent.New(), nil
	}
	tree, err := extent.Open(extent.Root(root.Page))
	return tree, errs.Wrap(err, "read map root %d", root.Number)
}

// apply maps headers up to the first that is missing.
func apply(tree *extent.Map, headers []*stripe.Header) error {
	for _, h := range headers {
		if h.Seq > tree.Applied()+1 {
			return nil
		}
		if err := tree.Apply(h); err != nil {
			return err
		}
	}
	return nil
}
