package volmap

import (
	"cmp"
	"context"
	"math"
	"slices"
	"sync"
	"sync/atomic"

	"strake/client/internal/extent"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// Remains locates the blocks of a damaged volume without its map, from whichever stripe headers
// survive. A block may be out of date, because the stripe that replaced or discarded it may be
// gone. It is safe for concurrent use.
type Remains struct {
	mu   sync.Mutex
	tree *extent.Map // guarded by mu; it has no pages to load
	// unlisted counts the segments that may have more stripes on servers that did not answer.
	unlisted int
}

// WholeLog, used as a last seq, selects a volume's whole log instead of ending at a snapshot.
const WholeLog = layout.Seq(math.MaxUint64)

// Remains reads the headers up to seq last from all segments of a volume and of those ancestors
// that the caller may list. whole is built from all these headers, and newer only from those after seq cut.
func (l *Log) Remains(ctx context.Context, volume layout.VolumeID, cut, last layout.Seq) (whole, newer *Remains, err error) {
	var all []*stripe.Header
	var unlisted atomic.Int64
	for page, err := range l.Lineage(ctx, volume, last) {
		if err != nil {
			return nil, nil, err
		}
		lists := make([][]*stripe.Header, len(page.Segments))
		if err := l.forEach(ctx, len(lists), SegmentParallel, func(ctx context.Context, i int) error {
			var complete bool
			lists[i], complete = l.survivingHeaders(ctx, page.Segments[i], page.Last)
			if !complete {
				unlisted.Add(1)
			}
			return ctx.Err()
		}); err != nil {
			return nil, nil, err
		}
		all = append(all, slices.Concat(lists...)...)
	}
	slices.SortFunc(all, func(a, b *stripe.Header) int {
		return cmp.Or(cmp.Compare(a.Seq, b.Seq), cmp.Compare(a.Segment, b.Segment))
	})
	whole, newer = &Remains{tree: extent.NewAfter(0), unlisted: int(unlisted.Load())}, &Remains{tree: extent.NewAfter(0)}
	for _, h := range all {
		if err = whole.add(*h); err == nil && h.Seq > cut {
			err = newer.add(*h)
		}
		if err != nil {
			return nil, nil, err
		}
	}
	return whole, newer, nil
}

func (r *Remains) add(h stripe.Header) error {
	h.Seq = r.tree.Applied() + 1 // the tree accepts no gaps
	return r.tree.Apply(&h)
}

// survivingHeaders returns the headers up to seq last that any shard of a data segment lists. They are
// complete if all servers have answered, or if their number matches the seal. Parity does not
// make up for a server that is down, because a damaged shard omits stripes without an error.
func (l *Log) survivingHeaders(ctx context.Context, segment *pb.Segment, last layout.Seq) (found []*stripe.Header, complete bool) {
	s := session.SegmentFromPB(segment)
	if s.Sealed {
		last = min(last, s.Last)
	}
	if s.IsMap || last == 0 {
		return nil, true
	}
	seen, down := map[layout.Seq]bool{}, l.Session.Places.Down(s)
	for i := range layout.ShardIndex(len(s.Shards)) {
		if down.Has(i) {
			continue
		}
		list, err := l.list(ctx, s, i, 0, last) // after an error, the other shards may still list the headers
		if kind := errs.KindOf(err); kind == errs.Unavailable || kind == errs.Deadline {
			down = down.With(i)
		}
		for _, h := range list {
			if !seen[h.Seq] {
				h.CRCs = nil // the CRCs take most of a header's memory
				seen[h.Seq], found = true, append(found, h)
			}
		}
	}
	return found, down == 0 || s.Sealed && len(found) == int(session.SealFromPB(segment.Seal).Count)
}

// Lookup returns the extents of a range. Blocks that no header names are Zero.
func (r *Remains) Lookup(blocks layout.Range) []extent.Extent {
	r.mu.Lock()
	defer r.mu.Unlock()
	list, _ := r.tree.Lookup(blocks, nil)
	return list
}
