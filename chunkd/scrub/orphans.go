package scrub

import (
	"cmp"
	"context"
	"math"
	"slices"

	"strake/chunkd/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

// Sweep compares one device's shards with the metadata, a page at a time. It deletes the
// orphans and reports the shards that are missing. It waits only in Check and in the store, so
// the simulator can run it.
type Sweep struct {
	Server layout.ServerID
	Device layout.DeviceID
	Store  rebuild.Store
	// Claim locks a shard against rebuilds until release is called. A shard that is busy is skipped.
	Claim func(layout.ShardKey) (release func(), err error)
	// Check calls the metadata leader.
	Check   func(context.Context, *pb.CheckShardsRequest) (*pb.CheckShardsReply, error)
	Removed func(frame.ShardRef)
	Missing func([]*pb.ShardReport)
	// PageDone gets each reply after the page's claims are released. It may be nil.
	PageDone func(*pb.CheckShardsReply)
}

// Run sweeps the device once.
func (s *Sweep) Run(ctx context.Context) error {
	var all []frame.ShardRef
	s.Store.Each(func(st store.Stat) bool { all = append(all, st.Ref); return true })
	slices.SortFunc(all, func(a, b frame.ShardRef) int {
		return cmp.Or(cmp.Compare(a.Segment, b.Segment), cmp.Compare(a.Shard, b.Shard))
	})
	for after, more := layout.SegmentID(0), true; more; {
		n, through := min(sweepPage, len(all)), layout.SegmentID(math.MaxUint64)
		more = n < len(all)
		if more {
			through = all[n-1].Segment
		}
		reply, err := s.page(ctx, all[:n], after, through)
		if err != nil {
			return err
		}
		if s.PageDone != nil {
			s.PageDone(reply)
		}
		if named := len(reply.Missing); named >= sweepPage { // the reply may be cut short
			n, through, more = 0, layout.SegmentID(reply.Missing[named-1].Segment), true
		}
		all, after = all[n:], through
	}
	return s.Store.Err()
}

// page checks refs, which are all of the device's shards in the segments (after, through]. It
// claims them first, so that no rebuild begins on a shard that the reply lists as an orphan.
func (s *Sweep) page(ctx context.Context, refs []frame.ShardRef, after, through layout.SegmentID) (*pb.CheckShardsReply, error) {
	req := &pb.CheckShardsRequest{Server: uint64(s.Server), Device: uint64(s.Device), After: uint64(after), Through: uint64(through)}
	claimed := map[layout.ShardKey]frame.ShardRef{}
	for _, ref := range refs {
		release, err := s.Claim(ref.ShardKey)
		if err != nil {
			continue
		}
		defer release()
		claimed[ref.ShardKey] = ref
		req.Shards = append(req.Shards, rebuild.RefToPB(ref, s.Device))
	}
	reply, err := s.Check(ctx, req)
	if err != nil {
		return nil, err
	}
	err = s.remove(claimed, reply.Leftovers, s.Store.Delete)
	if err == nil {
		err = s.remove(claimed, reply.Abandoned, s.Store.Discard)
	}
	s.Missing(missingFrom(s.Store, reply.Missing))
	return reply, err
}

// remove removes the listed shards, but only those that were claimed.
func (s *Sweep) remove(claimed map[layout.ShardKey]frame.ShardRef, list []*pb.ShardRef, how func(frame.ShardRef) error) error {
	for _, p := range list {
		ref := refFromPB(p)
		if mine, ok := claimed[ref.ShardKey]; !ok || mine != ref {
			continue
		}
		if err := how(ref); err != nil && errs.KindOf(err) != errs.NotHere {
			return err
		}
		s.Removed(ref)
	}
	return nil
}

// missingFrom returns a report for each listed shard that a store does not have, or has only in another generation. It
// checks the store after the metadata named the shards, so it finds any that a rebuild has created since the sweep
// began.
func missingFrom(s rebuild.Store, list []*pb.ShardRef) (reports []*pb.ShardReport) {
	for _, p := range list {
		_, err := s.Stat(refFromPB(p))
		if kind := errs.KindOf(err); kind == errs.NotHere || kind == errs.StaleGeneration {
			reports = append(reports, &pb.ShardReport{Shard: p, Kind: uint32(kind), Detail: "sweep: " + err.Error()})
		}
	}
	return reports
}

func refFromPB(p *pb.ShardRef) frame.ShardRef {
	return frame.ShardRef{ShardKey: layout.ShardKey{Segment: layout.SegmentID(p.GetSegment()), Shard: layout.ShardIndex(p.GetShard())}, Generation: layout.Generation(p.GetGeneration())}
}
