package volmap

import (
	"context"
	"maps"
	"slices"

	"strake/client/internal/session"
	"strake/client/internal/takeover/recovery"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
	"strake/proto/stripe"
)

// follower is a read-only Map's position in the log, so that it can continue where it stopped. A view is
// the metadata service's list of the volume's map root, cuts and later segments; see Log.View.
type follower struct {
	updating *task.Semaphore // guards all below, and is held while the tree is updated

	root    uint64                          // the number of the root that the tree began with
	open    []*pb.Segment                   // the unsealed data segments of the last view
	last    map[layout.SegmentID]layout.Seq // per open segment, the tree's last stripe, if a seal could exclude it
	newest  layout.SegmentID                // the segment of the last stripe that CatchUp applied
	flushed layout.Seq                      // the highest seq that CatchUp was given
	epoch   layout.Epoch                    // its writer flushed before the last view, so recovery can no longer cut older epochs

	fallback fallback
}

// remember records the view that the tree was last updated from.
func (f *follower) remember(view *pb.OpenVolumeReply, unflushed map[layout.SegmentID]layout.Seq) {
	f.root, f.open, f.last = view.GetRoot().GetNumber(), nil, map[layout.SegmentID]layout.Seq{}
	for _, s := range view.Segments {
		if s.Seal != nil || s.Map {
			continue
		}
		f.open = append(f.open, s)
		if seq, ok := unflushed[layout.SegmentID(s.Id)]; ok {
			f.last[layout.SegmentID(s.Id)] = seq
		}
	}
}

// Follow loads the map of a volume that another client may be writing. The caller holds
// m.follower.updating, or has not shared the Map yet.
//
// Stripes that were flushed before the view was taken are in segments that it names. Later
// ones may be in other segments, so the log may have a gap there, and the map ends at it.
// During the replay a segment may also be freed, or a recovery may cut off a stripe that was
// not flushed, or one that it has copied to a new segment. Follow then tries again with a fresh view. A gap that persists below a seq
// that was seen flushed is data loss, and an error, unless the volume is written once.
func (m *Map) Follow(ctx context.Context, view *pb.OpenVolumeReply) error {
	if m.cfg.WriteOnce {
		return m.followOrFallBack(ctx, view)
	}
	return m.followLog(ctx, view)
}

func (m *Map) followLog(ctx context.Context, view *pb.OpenVolumeReply) error {
	r, view, err := m.replayLive(ctx, view, m.follower.flushed)
	if err == nil && m.inDoubt(r.tree.Applied(), r.reach) {
		r, view, err = m.resolveDoubt(ctx, r.reach)
	}
	if err != nil {
		return err
	}
	m.install(r.tree)
	m.follower.remember(view, r.unflushed)
	return nil
}

// replayLive replays a log that may change meanwhile, and also returns the view that the result is based on.
// known is a seq that was flushed before view was taken.
func (m *Map) replayLive(ctx context.Context, view *pb.OpenVolumeReply, known layout.Seq) (replayed, *pb.OpenVolumeReply, error) {
	var first layout.Seq // what the first attempt saw flushed
	open := m.movable(view)
	for try := 1; ; try++ {
		replayedView := view
		open = slices.DeleteFunc(open, func(s *pb.Segment) bool { return !isOpenIn(view, s) })
		r, err := m.cfg.Log.replay(ctx, view, known)
		if try == 1 {
			first = r.flushed
		}
		if err == nil && r.tree.Applied() < min(first, r.flushed) {
			err = errs.New(errs.Corrupt, "replay the log", "seq %d is missing, and seq %d was flushed", r.tree.Applied()+1, r.flushed)
		}
		if err != nil && (try == LoadTries || ctx.Err() != nil) {
			return r, nil, err
		}
		if err != nil || len(r.unflushed) > 0 || len(open) > 0 {
			var viewErr error
			if view, viewErr = m.view(ctx); viewErr != nil {
				return r, nil, viewErr
			}
		}
		if err == nil && stillInLog(r.unflushed, view.Segments) && !anyRecovered(open, view) {
			return r, replayedView, nil
		}
		if try == LoadTries {
			return r, nil, errs.New(errs.Busy, "replay the log", "the log after seq %d changed during every attempt to read it", r.flushed)
		}
	}
}

// movable returns the segments of a view from which a recovery could move flushed stripes. The readers of a volume that is
// written once have none, because they pass the seq that they need to CatchUp.
func (m *Map) movable(view *pb.OpenVolumeReply) []*pb.Segment {
	return slices.DeleteFunc(slices.Clone(view.Segments), func(s *pb.Segment) bool { return s.Seal != nil || s.Map || m.cfg.WriteOnce })
}

func isOpenIn(view *pb.OpenVolumeReply, s *pb.Segment) bool {
	return slices.ContainsFunc(view.Segments, func(other *pb.Segment) bool { return other.Id == s.Id && other.Seal == nil })
}

// anyRecovered reports whether a later writer may have sealed one of the segments, which were open. Its shards then no
// longer list the stripes that the recovery has copied to a segment of its own.
func anyRecovered(segments []*pb.Segment, now *pb.OpenVolumeReply) bool {
	return slices.ContainsFunc(segments, func(s *pb.Segment) bool { return s.Epoch < now.Volume.Epoch && !isOpenIn(now, s) })
}

// stillInLog reports whether the log still holds the replayed stripes that are not known to
// be flushed; unflushed has the last of them in each segment. A recovery keeps what all
// participants hold in an unsealed segment. A stripe that a seal leaves out may be gone.
func stillInLog(unflushed map[layout.SegmentID]layout.Seq, segments []*pb.Segment) bool {
	found := 0
	for _, s := range segments {
		last, ok := unflushed[layout.SegmentID(s.Id)]
		if ok && (s.Seal == nil || layout.Seq(s.Seal.LastSeq) >= last) {
			found++
		}
	}
	return found == len(unflushed)
}

// update fetches a view and updates the tree to match it. Unless whole is set, it reads only the new
// stripes if it can. The caller holds m.follower.updating.
func (m *Map) update(ctx context.Context, whole bool) error {
	view, err := m.view(ctx)
	if err != nil {
		return err
	}
	if whole && m.role == writing && layout.Epoch(view.Volume.Epoch) > m.epoch {
		return errs.New(errs.LeaseLost, "", "another writer took the volume over").WithHint("open it again")
	}
	m.size.Store(int64(view.Volume.SizeBytes))
	if m.role != following || !whole && !m.FromHeaders() && m.extend(ctx, view) {
		return nil
	}
	return m.Follow(ctx, view)
}

// extend applies the stripes after the tree's last stripe, by the rules of Follow. It reports false if the
// log must be replayed instead: there is a new root, a stripe in the tree has left the log, the log's end is
// in doubt, or something failed.
func (m *Map) extend(ctx context.Context, view *pb.OpenVolumeReply) bool {
	f, applied := &m.follower, m.Applied()
	if view.GetRoot().GetNumber() != f.root || !stillInLog(f.last, view.Segments) {
		return false
	}
	tail, err := m.cfg.Log.headersAfter(ctx, applied, f.flushed, &pb.OpenVolumeReply{Segments: view.Segments})
	cuts := cutsOf(view)
	reach := tail.reach(applied, cuts)
	headers := gapless(recovery.Replay(tail.durable, cuts), applied)
	end := applied + layout.Seq(len(headers))
	if err != nil || end < tail.flushed || m.inDoubt(end, reach) {
		return false
	}
	unflushed := recovery.LastOf(headers, tail.flushed, end)
	if open := m.movable(view); len(unflushed) > 0 || len(open) > 0 {
		if now, err := m.view(ctx); err != nil || !stillInLog(unflushed, now.Segments) || anyRecovered(open, now) {
			return false
		}
	}
	maps.Copy(f.last, unflushed)
	f.remember(view, f.last)
	return m.apply(headers)
}

// gapless returns the sorted headers that follow a seq without a gap.
func gapless(headers []*stripe.Header, after layout.Seq) []*stripe.Header {
	headers = slices.DeleteFunc(headers, func(h *stripe.Header) bool { return h.Seq <= after })
	for i, h := range headers {
		if h.Seq != after+1+layout.Seq(i) {
			return headers[:i]
		}
	}
	return headers
}

func (m *Map) apply(headers []*stripe.Header) bool {
	m.mu.Lock()
	defer m.mu.Unlock()
	return !slices.ContainsFunc(headers, func(h *stripe.Header) bool { return m.tree.Apply(h) != nil })
}

// CatchUp makes a read-only Map show all stripes up to seq, which a writer of that epoch has flushed. It usually
// takes one request to one chunk server. Error: Corrupt if the log ends before seq.
func (m *Map) CatchUp(ctx context.Context, epoch layout.Epoch, seq layout.Seq) error {
	return m.withFollower(ctx, "catch up with", func(f *follower) error {
		if m.role != following {
			return nil
		}
		before := f.flushed
		f.flushed = max(f.flushed, seq)
		if epoch <= f.epoch && !m.FromHeaders() && (m.Applied() >= seq || m.extendInOpen(ctx, seq)) {
			return nil
		}
		if err := m.update(ctx, false); err != nil {
			f.flushed = before // the caller's seq may be wrong
			return err
		}
		f.epoch = max(f.epoch, epoch)
		return f.fallback.unlisted
	})
}

// extendInOpen looks for the stripes up to a flushed seq in the last view's unsealed segments, first in the one that
// was used last. A copy that a failover has replaced has the same data, and a read that fails on it reloads the map.
func (m *Map) extendInOpen(ctx context.Context, seq layout.Seq) bool {
	f, applied := &m.follower, m.Applied()
	others := func(s *pb.Segment) bool { return layout.SegmentID(s.Id) != f.newest }
	for _, segments := range [][]*pb.Segment{slices.DeleteFunc(slices.Clone(f.open), others), f.open} {
		headers, err := m.cfg.Log.flushedHeaders(ctx, segments, applied, seq)
		if err != nil {
			return false
		}
		headers = gapless(recovery.Replay(headers, nil), applied)
		reached := applied + layout.Seq(len(headers))
		if reached == seq {
			maps.Copy(f.last, recovery.LastOf(headers, applied, seq))
			f.newest = headers[len(headers)-1].Segment
			return m.apply(headers)
		}
	}
	return false
}

// flushedHeaders lists the stripes after one seq and up to a flushed one. Any one parity shard lists them all.
func (l *Log) flushedHeaders(ctx context.Context, segments []*pb.Segment, after, last layout.Seq) ([]*stripe.Header, error) {
	lists := make([][]*stripe.Header, len(segments))
	err := l.forEach(ctx, len(segments), SegmentParallel, func(ctx context.Context, i int) (err error) {
		s := session.SegmentFromPB(segments[i])
		var attempts []func(context.Context) ([]*stripe.Header, error)
		for _, shard := range l.Shards.InOrder(s, s.Geometry.ParityMask()) {
			attempts = append(attempts, func(ctx context.Context) ([]*stripe.Header, error) { return l.list(ctx, s, shard, after, last) })
		}
		lists[i], err = hedged(ctx, l.Session.RT, listHedge, attempts)
		return err
	})
	return slices.Concat(lists...), err
}

// withFollower runs an update of the tree. Updates run one at a time, so the tree never reverts to an older
// state.
func (m *Map) withFollower(ctx context.Context, verb string, update func(*follower) error) error {
	op := verb + " " + m.name.String()
	if m.closed.Load() {
		return errClosed(op)
	}
	if err := m.follower.updating.Acquire(ctx); err != nil {
		return errs.Wrap(err, "%s", op)
	}
	defer m.follower.updating.Release()
	return errs.Wrap(update(&m.follower), "%s", op)
}
