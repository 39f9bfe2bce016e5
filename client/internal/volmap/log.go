package volmap

import (
	"context"
	"iter"
	"slices"

	"strake/client/internal/extent"
	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
	"strake/proto/stripe"
)

const (
	// SegmentParallel bounds the segments whose headers are read at once.
	SegmentParallel = 8
	// LocateMost is how many segments one call of Locate should ask about.
	LocateMost = 1024
)

// Log reads the logs of a cell's volumes: which segments they have, and the stripe headers in those
// segments. It is safe for concurrent use.
type Log struct {
	Session *session.Session
	Shards  Shards
}

// View fetches the inputs of a replay: the volume's map root, its cuts and the segments
// after the root.
func (l *Log) View(ctx context.Context, n layout.VolumeName) (*pb.OpenVolumeReply, error) {
	r, err := session.Call(ctx, l.Session, "open volume", pb.MetaClient.OpenVolume, &pb.OpenVolumeRequest{Session: uint64(l.Session.ID()), Tenant: n.Tenant, Name: n.Volume})
	if err == nil {
		l.Session.Places.Learn(r.Segments, r.Servers)
	}
	return r, err
}

// Volume looks up a volume by its ID.
func (l *Log) Volume(ctx context.Context, id layout.VolumeID) (*pb.Volume, error) {
	r, err := session.Call(ctx, l.Session, "look up the volume", pb.MetaClient.GetVolume, &pb.GetVolumeRequest{Id: uint64(id)})
	return r.GetVolume(), err
}

// Locate returns those of the segments that still exist.
func (l *Log) Locate(ctx context.Context, ids []layout.SegmentID) ([]*pb.Segment, error) {
	r, err := session.Call(ctx, l.Session, "look up segments", pb.MetaClient.GetSegments, &pb.GetSegmentsRequest{Ids: session.IDs(ids)})
	if err != nil {
		return nil, err
	}
	l.Session.Places.Learn(r.Segments, r.Servers)
	return r.Segments, nil
}

// LineagePage is a page of the segments of one volume. Their stripes up to seq Last belong to the lineage.
type LineagePage struct {
	Segments []*pb.Segment
	Last     layout.Seq
}

// Lineage lists all segments of a volume whose log is read up to seq last, and then those of its ancestors, as far as
// the caller may list them.
func (l *Log) Lineage(ctx context.Context, volume layout.VolumeID, last layout.Seq) iter.Seq2[LineagePage, error] {
	return func(yield func(LineagePage, error) bool) {
		for request := (&pb.ListSegmentsRequest{Volume: uint64(volume)}); request.Volume != 0; {
			page, err := session.Call(ctx, l.Session, "list segments", pb.MetaClient.ListSegments, request)
			if errs.KindOf(err) == errs.NotFound { // the ancestor belongs to another tenant
				return
			} else if err != nil {
				yield(LineagePage{}, err)
				return
			}
			l.Session.Places.Learn(page.Segments, page.Servers)
			if !yield(LineagePage{page.Segments, last}, nil) {
				return
			}
			if page.More {
				request.After = page.Segments[len(page.Segments)-1].Id
			} else {
				request.Volume, request.After, last = page.OriginVolume, 0, min(last, layout.Seq(page.OriginSeq))
			}
		}
	}
}

// StillStored reports whether Lineage would list a segment again. If not, its shards may have been deleted.
func (l *Log) StillStored(ctx context.Context, s *pb.Segment) (bool, error) {
	page, err := session.Call(ctx, l.Session, "list segments", pb.MetaClient.ListSegments, &pb.ListSegmentsRequest{Volume: s.Volume, After: s.Id - 1, Most: 1})
	if err != nil {
		return false, err
	}
	return len(page.Segments) > 0 && page.Segments[0].Id == s.Id, nil
}

// Stripes returns the headers of a segment's stripes that carry data, by offset.
func (l *Log) Stripes(ctx context.Context, s *pb.Segment) (map[layout.ShardOffset]*stripe.Header, error) {
	lists, err := l.headerLists(ctx, 0, []*pb.Segment{s})
	if err != nil {
		return nil, err
	}
	out := make(map[layout.ShardOffset]*stripe.Header, len(lists[0].partial)+len(lists[0].durable))
	for _, h := range slices.Concat(lists[0].partial, lists[0].durable) {
		if h.Shape.Unit > 0 {
			out[h.Offset] = h
		}
	}
	return out, nil
}

// replayed is the result of a replay.
type replayed struct {
	tree      *extent.Map
	flushed   layout.Seq                      // the last seq that is known to be durable
	unflushed map[layout.SegmentID]layout.Seq // for each segment, the last seq above flushed that is in tree
	reach     layout.Seq                      // the last seq that may have been flushed; see logTail.reach
}

// replay builds an extent tree from the newest root and the stripes after it, up to the
// first that is missing. known is a seq that was flushed before the view was taken, or 0.
func (l *Log) replay(ctx context.Context, view *pb.OpenVolumeReply, known layout.Seq) (r replayed, err error) {
	tree, err := rootTree(view.GetRoot())
	if err != nil {
		return r, err
	}
	tail, err := l.headersAfter(ctx, tree.Covers(), known, view)
	if err != nil {
		return r, errs.Wrap(err, "replay the log after seq %d", tree.Covers())
	}
	cuts := cutsOf(view)
	reach := tail.reach(tree.Covers(), cuts)
	headers := recovery.Replay(tail.durable, cuts)
	for _, h := range headers {
		if h.Seq > tree.Applied()+1 {
			break
		}
		if err = tree.Apply(h); err != nil {
			break
		}
	}
	return replayed{tree, tail.flushed, recovery.LastOf(headers, tail.flushed, tree.Applied()), reach}, err
}

func cutsOf(view *pb.OpenVolumeReply) (cuts []recovery.Cut) {
	for _, k := range view.Cuts {
		cuts = append(cuts, recovery.Cut{Before: layout.Epoch(k.BeforeEpoch), Seq: layout.Seq(k.Seq)})
	}
	return cuts
}

// rootTree returns the extent tree of a map root, or an empty one if there is no root.
func rootTree(root *pb.Root) (*extent.Map, error) {
	if len(root.GetPage()) == 0 { // a new volume, or the head of a purged branch
		return extent.NewAfter(layout.Seq(root.GetCovers())), nil
	}
	tree, err := extent.Open(extent.Root(root.Page))
	return tree, errs.Wrap(err, "read map root %d", root.Number)
}

// logTail is what the shards list of a log after some seq.
type logTail struct {
	durable  []*stripe.Header
	doubtful []*stripe.Header // stripes that only a shard which did not answer could show to be flushed or not
	flushed  layout.Seq       // the last seq that is known to be flushed
}

// reach returns where the log ends if all doubtful stripes were flushed. If there are none, it returns 0.
func (t logTail) reach(after layout.Seq, cuts []recovery.Cut) layout.Seq {
	if len(t.doubtful) == 0 {
		return 0
	}
	return after + layout.Seq(len(gapless(recovery.Replay(slices.Concat(t.durable, t.doubtful), cuts), after)))
}

// headersAfter reads the stripe headers after a root. A clone or snapshot also has its ancestors' stripes
// up to their limits, which were flushed when it was created.
func (l *Log) headersAfter(ctx context.Context, covers, known layout.Seq, view *pb.OpenVolumeReply) (t logTail, err error) {
	lists, err := l.headerLists(ctx, covers, view.Segments)
	if err != nil {
		return t, err
	}
	t.flushed = max(covers, known)
	for _, list := range lists {
		t.flushed = max(t.flushed, list.flushed)
		t.doubtful = append(t.doubtful, list.doubtful...)
	}
	t.durable = durableHeaders(lists, t.flushed)
	if len(view.Ancestors) == 0 {
		return t, nil
	}
	var segments []*pb.Segment // all ancestors in one batch, because each in a long chain may have few segments
	for _, a := range view.Ancestors {
		segments = append(segments, a.Segments...)
	}
	if lists, err = l.headerLists(ctx, covers, segments); err != nil {
		return t, errs.Wrap(err, "of an ancestor")
	}
	for _, a := range view.Ancestors {
		later := func(h *stripe.Header) bool { return h.Seq > layout.Seq(a.Limit) }
		t.durable = append(t.durable, slices.DeleteFunc(durableHeaders(lists[:len(a.Segments)], layout.Seq(a.Limit)), later)...)
		lists = lists[len(a.Segments):]
	}
	t.flushed = max(t.flushed, layout.Seq(view.Ancestors[0].Limit))
	return t, nil
}

// durableHeaders returns the headers that are durable, given that all stripes up to seq flushed are durable.
func durableHeaders(lists []headerList, flushed layout.Seq) (all []*stripe.Header) {
	for _, l := range lists {
		all = append(all, l.durable...)
		for _, h := range l.partial {
			if h.Seq <= flushed {
				all = append(all, h)
			}
		}
	}
	return all
}

// forEach calls f for 0 to n-1, at most limit at a time, and returns the first error. That
// error cancels the other calls.
func (l *Log) forEach(ctx context.Context, n, limit int, f func(ctx context.Context, i int) error) error {
	if n == 0 {
		return nil
	}
	group, ctx := task.WithGroup(ctx, l.Session.RT)
	slots := task.NewSemaphore(l.Session.RT, limit)
	for i := range n {
		_ = slots.Acquire(context.Background()) // the calls end with ctx
		group.Go(func() error {
			defer slots.Release()
			return f(ctx, i)
		})
	}
	return group.Wait()
}
