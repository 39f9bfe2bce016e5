package volmap

import (
	"context"
	"fmt"
	"maps"
	"slices"
	"sync"
	"time"

	"strake/client/internal/peers"
	"strake/client/internal/session"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/network"
	"strake/internal/plantedbug"
	"strake/internal/task"
	"strake/proto/frame"
	"strake/proto/pb"
	"strake/proto/stripe"
	"strake/proto/transport"
)

const (
	// listBytes is how many bytes of headers one List request asks for.
	listBytes = 1 << 20
	// listTimeout bounds one List request. Another shard may hold the same headers.
	listTimeout = 5 * time.Second
	// listHedge is how long a List may take before another shard is asked too.
	listHedge = 200 * time.Millisecond
)

// Shards reaches the chunk servers.
type Shards interface {
	// Do sends a call and waits for the reply. No buffer of the call is in use afterwards.
	Do(ctx context.Context, to peers.Target, call *transport.Call) error
	// InOrder sorts the given shards of a segment by how soon they are likely to answer.
	InOrder(s *session.Segment, shards layout.Mask) []layout.ShardIndex
}

// headerList is what the shards of one segment list.
type headerList struct {
	durable  []*stripe.Header // sealed, or listed by all their participants
	partial  []*stripe.Header // listed by only some participants; durable only up to the flushed seq
	doubtful []*stripe.Header // those of partial that every participant which answered lists, so they may have been flushed
	flushed  layout.Seq       // the highest seq that the segment shows to be flushed
}

// headerLists reads the headers of each data segment that holds stripes after covers.
func (l *Log) headerLists(ctx context.Context, covers layout.Seq, segments []*pb.Segment) ([]headerList, error) {
	lists := make([]headerList, len(segments))
	return lists, l.forEach(ctx, len(segments), SegmentParallel, func(ctx context.Context, i int) (err error) {
		s := session.SegmentFromPB(segments[i])
		if s.IsMap || s.Sealed && s.Last <= covers {
			return nil
		}
		if lists[i], err = l.headersOf(ctx, s, segments[i].Seal, covers); errs.KindOf(err) == errs.Unavailable {
			lists[i], err = l.headersOf(network.LastResort(ctx), s, segments[i].Seal, covers)
		}
		return errs.Wrap(err, "segment %d", s.ID)
	})
}

// headersOf reads the headers of one segment.
func (l *Log) headersOf(ctx context.Context, s *session.Segment, seal *pb.Seal, covers layout.Seq) (headerList, error) {
	if !s.Sealed || l.Session.Tokens.Hides(s.Volume, s.Last) { // a partial list cannot match the seal
		return l.unsealedHeaders(ctx, s, covers)
	}
	durable, err := l.sealedHeaders(ctx, s, session.SealFromPB(seal))
	return headerList{durable: durable, flushed: s.Last}, err
}

// sealedHeaders returns the headers of a sealed segment. Each parity shard holds all of
// them, and so do the data shards together. The requests are hedged, so that an
// unresponsive server does not delay opening a volume for long.
func (l *Log) sealedHeaders(ctx context.Context, s *session.Segment, seal stripe.Seal) ([]*stripe.Header, error) {
	var attempts []func(context.Context) ([]*stripe.Header, error)
	for _, i := range l.Shards.InOrder(s, s.Geometry.ParityMask()) {
		attempts = append(attempts, func(ctx context.Context) ([]*stripe.Header, error) { return l.verifiedHeaders(ctx, s, i, seal) })
	}
	attempts = append(attempts, func(ctx context.Context) ([]*stripe.Header, error) { return l.dataHeaders(ctx, s, seal) })
	list, err := hedged(ctx, l.Session.RT, listHedge, attempts)
	return list, errs.Wrap(err, "list its stripes: need one parity shard or all data shards")
}

// dataHeaders merges the headers that the data shards of a sealed segment hold.
func (l *Log) dataHeaders(ctx context.Context, s *session.Segment, seal stripe.Seal) ([]*stripe.Header, error) {
	bySeq := map[layout.Seq]*stripe.Header{}
	for i := range s.Geometry.K {
		list, err := l.verifiedHeaders(ctx, s, layout.ShardIndex(i), seal)
		if err != nil {
			return nil, err
		}
		for _, h := range list {
			bySeq[h.Seq] = h
		}
	}
	if len(bySeq) != int(seal.Count) {
		return nil, errs.New(errs.Corrupt, "", "the data shards list %d stripes, but the seal records %d", len(bySeq), seal.Count)
	}
	var all []*stripe.Header
	for _, seq := range slices.Sorted(maps.Keys(bySeq)) {
		all = append(all, bySeq[seq])
	}
	return all, nil
}

// verifiedHeaders returns one shard's headers, verified against the digest in the seal.
func (l *Log) verifiedHeaders(ctx context.Context, s *session.Segment, i layout.ShardIndex, seal stripe.Seal) ([]*stripe.Header, error) {
	list, err := l.list(ctx, s, i, 0, seal.Last)
	if err != nil {
		return nil, err
	}
	var sum stripe.ShardSeal
	for _, h := range list {
		sum.Add(h)
	}
	if want := seal.Shards[i]; sum.Count != want.Count || sum.Digest != want.Digest {
		return nil, errs.New(errs.Corrupt, "", "shard %d/%d lists %d stripes that do not match the seal (%d)", s.ID, i, sum.Count, want.Count)
	}
	return list, nil
}

// unsealedHeaders asks all shards of an unsealed segment. A shard lists only what it holds
// durably. A stripe that all its participants list can be treated as flushed: a recovery keeps it if it
// keeps the earlier stripes. A stripe that a participant may lack counts only if it is known to be flushed.
//
// Once the answers show every stripe, the remaining shards get as much time again, and at least listHedge.
// After that their contents count as unknown, so that a server that hangs does not delay an open for long.
func (l *Log) unsealedHeaders(ctx context.Context, s *session.Segment, after layout.Seq) (headerList, error) {
	type answer struct {
		shard layout.ShardIndex
		list  []*stripe.Header
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	rt := l.Session.RT
	began, answers := rt.Now(), task.NewResults[answer](rt, len(s.Shards))
	for i := range layout.ShardIndex(len(s.Shards)) {
		answers.Go(func() answer {
			list, err := l.list(ctx, s, i, after, 0)
			return answer{i, list, err}
		})
	}
	var answered layout.Mask
	var lastErr error
	lists := make([][]*stripe.Header, len(s.Shards))
	wait := context.Background() // the requests end with ctx
	for range s.Shards {
		a, late := answers.Next(wait)
		if late != nil {
			break
		}
		if a.err != nil {
			lastErr = a.err
			continue
		}
		wasBlind := !showsEveryStripe(s.Geometry, answered)
		lists[a.shard], answered = a.list, answered.With(a.shard)
		if wasBlind && showsEveryStripe(s.Geometry, answered) {
			var stop context.CancelFunc
			wait, stop = rt.WithTimeout(wait, max(listHedge, rt.Now().Sub(began)))
			defer stop()
		}
	}
	if !showsEveryStripe(s.Geometry, answered) {
		return headerList{}, lastErr
	}
	return classify(lists, answered), nil
}

// showsEveryStripe reports whether each stripe of a segment has a participant among the shards.
func showsEveryStripe(g layout.Geometry, shards layout.Mask) bool {
	return shards&g.ParityMask() != 0 || shards&g.DataMask() == g.DataMask()
}

// classify sorts the stripes of one segment by which of their participants list them. A shard that
// has not answered may have any stripe.
func classify(lists [][]*stripe.Header, answered layout.Mask) (out headerList) {
	var all []*stripe.Header
	listedBy := map[layout.Seq]layout.Mask{}
	for i, list := range lists {
		for _, h := range list {
			out.flushed = max(out.flushed, h.Flushed)
			if listedBy[h.Seq] == 0 {
				all = append(all, h)
			}
			listedBy[h.Seq] = listedBy[h.Seq].With(layout.ShardIndex(i))
		}
	}
	for _, h := range all {
		if listedBy[h.Seq] == h.Participants() {
			out.durable = append(out.durable, h)
			continue
		}
		out.partial = append(out.partial, h)
		if listedBy[h.Seq] == h.Participants()&answered && !plantedbug.Is(plantedbug.SilenceIsAbsence) {
			out.doubtful = append(out.doubtful, h)
		}
	}
	return out
}

// listBuffers holds the buffers for List replies. Decoded headers do not refer to them.
var listBuffers = sync.Pool{New: func() any { return new([listBytes + stripe.MaxLen]byte) }}

// list reads a shard's stripe headers after a seq and up to last, or to the end if last is 0.
func (l *Log) list(ctx context.Context, s *session.Segment, shard layout.ShardIndex, after, last layout.Seq) (out []*stripe.Header, err error) {
	buf := listBuffers.Get().(*[listBytes + stripe.MaxLen]byte)
	defer listBuffers.Put(buf)
	for from := after + 1; ; {
		body := frame.ListBody{Shard: s.Ref(shard), From: from, Most: listBytes}
		call := &transport.Call{Request: frame.Request{Kind: frame.List, Class: layout.ClassInference}, Meta: body.AppendTo(nil), Into: [][]byte{buf[:]}}
		callCtx, cancel := l.Session.RT.WithTimeout(ctx, listTimeout)
		err := l.Shards.Do(callCtx, peers.Target{Server: s.Shards[shard].Server, Segment: s.ID}, call)
		cancel()
		if err != nil {
			return nil, err
		}
		reply, err := frame.DecodeListReply(call.ReplyMeta)
		if err != nil {
			return nil, err
		}
		if reply.Next != 0 && reply.Next <= from {
			return nil, errs.New(errs.Corrupt, "", "shard %d/%d continues with seq %d after %d", s.ID, shard, reply.Next, from)
		}
		if out, err = appendHeaders(out, buf[:call.Reply.Payload], s, shard, last); err != nil {
			return nil, err
		}
		from = reply.Next
		if from == 0 || last != 0 && from > last {
			return out, nil
		}
	}
}

// appendHeaders decodes a List reply and checks that each header belongs to the shard.
func appendHeaders(out []*stripe.Header, b []byte, s *session.Segment, shard layout.ShardIndex, last layout.Seq) ([]*stripe.Header, error) {
	for len(b) > 0 {
		h, n, err := stripe.Decode(b)
		if err != nil {
			return nil, err
		}
		b = b[n:]
		if h.Segment != s.ID || h.Shard != shard || h.Geometry != s.Geometry || h.Volume != s.Volume {
			return nil, errs.New(errs.Corrupt, "", "shard %d/%d lists the header of volume %d, shard %d/%d", s.ID, shard, h.Volume, h.Segment, h.Shard)
		}
		if last == 0 || h.Seq <= last {
			out = append(out, h)
		}
	}
	return out, nil
}

// hedged runs attempts in order and returns the first success. It starts the next attempt when all earlier
// ones have failed, or when the latest has run for delay. It cancels the other attempts without waiting for
// them. If all fail, the error has the kind of the first failure and the text of all.
func hedged[T any](ctx context.Context, rt task.Runtime, delay time.Duration, attempts []func(context.Context) (T, error)) (first T, err error) {
	type result struct {
		value T
		err   error
	}
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	results, failed := task.NewResults[result](rt, len(attempts)), 0
	for i, attempt := range attempts {
		results.Go(func() (r result) {
			r.value, r.err = attempt(ctx)
			return r
		})
		wait := context.Background() // the attempts end with ctx
		if i+1 < len(attempts) {
			var stop context.CancelFunc
			wait, stop = rt.WithTimeout(wait, delay)
			defer stop()
		}
		for ; failed <= i; failed++ {
			r, late := results.Next(wait)
			if late != nil {
				break
			}
			switch {
			case r.err == nil:
				return r.value, nil
			case err == nil:
				err = r.err
			default:
				err = fmt.Errorf("%w; %v", err, r.err)
			}
		}
	}
	return first, err
}
