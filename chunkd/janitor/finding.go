package janitor

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/frame"
	"strake/proto/pb"
)

const (
	// tellTimeout bounds one try to report findings.
	tellTimeout = 30 * time.Second
	// retellAfter is the wait between two tries.
	retellAfter = 10 * time.Second
)

// finding is what is wrong with a shard.
type finding struct {
	shard *pb.ShardRef
	at    layout.ShardOffset
	kind  errs.Kind // Internal: nothing can repair it; else the metadata service has it made again
	text  string
	taken bool // by the metadata service
	// unsealed: the shard was not finalized. The leader holds such a report in memory only.
	unsealed bool
	restored bool // from before a restart
}

// same reports whether two findings are of the same damage.
func (f finding) same(o finding) bool {
	return f.at == o.at && f.kind == o.kind && proto.Equal(f.shard, o.shard)
}

func (f finding) report() *pb.ShardReport {
	return &pb.ShardReport{Shard: f.shard, Kind: uint32(f.kind), Offset: uint64(f.at), Detail: "scrub: " + f.text}
}

func findingsOut(list []finding) (out []*pb.ScrubFinding) {
	for _, f := range list {
		out = append(out, &pb.ScrubFinding{Shard: f.shard, Offset: uint64(f.at), Message: f.text, Kind: uint32(f.kind), Taken: f.taken, Unsealed: f.unsealed})
	}
	return out
}

func refOut(ref frame.ShardRef, device layout.DeviceID) *pb.ShardRef {
	return &pb.ShardRef{Segment: uint64(ref.Segment), Shard: uint32(ref.Shard), Generation: uint32(ref.Generation), Device: uint64(device)}
}

// report counts findings and tells the metadata service.
func (s *scrub) report(ctx context.Context, list ...finding) {
	var reports []*pb.ShardReport
	s.mu.Lock()
	for _, f := range list {
		s.janitor.log.Warn("scrub found a bad shard", "segment", f.shard.Segment, "shard", f.shard.Shard, "device", f.shard.Device, "err", f.text)
		s.met.Found++
		s.findings = append(slices.DeleteFunc(s.findings, f.same), f)
		reports = append(reports, f.report())
	}
	s.findings = s.findings[max(0, len(s.findings)-keptFindings):]
	s.mu.Unlock()
	if len(reports) == 0 {
		return
	}
	s.save()
	if !s.tell(ctx, reports) {
		s.untold = reports
	}
}

// retell repeats a report that failed until it is taken. The cycle waits for that, so
// no more than one check's findings are kept, and none is dropped; without the metadata
// service nothing is repaired anyway.
func (s *scrub) retell(ctx context.Context) {
	for len(s.untold) > 0 && pause(ctx, retellAfter) == nil {
		if s.tell(ctx, s.untold) {
			s.untold = nil
		}
	}
}

// tell tries once to report findings, and records that they were taken.
func (s *scrub) tell(ctx context.Context, reports []*pb.ShardReport) (taken bool) {
	if !s.janitor.tell(ctx, reports) {
		return false
	}
	s.update(func(f *finding) bool {
		news := !f.taken && slices.ContainsFunc(reports, func(r *pb.ShardReport) bool { return r.Shard == f.shard })
		f.taken = f.taken || news
		return news
	})
	return true
}

// update applies change to every finding, and saves them if it reports a change.
func (s *scrub) update(change func(*finding) bool) {
	changed := false
	s.mu.Lock()
	for i := range s.findings {
		changed = change(&s.findings[i]) || changed
	}
	s.mu.Unlock()
	if changed {
		s.save()
	}
}

// follow repeats the reports that the leader may not have: those that were not taken before
// a restart, and those of unsealed shards, which a new leader knows nothing of.
func (s *scrub) follow() {
	for ctx := s.janitor.ctx; pause(ctx, retellAfter) == nil; {
		s.mu.Lock()
		list := slices.Clone(s.findings)
		s.mu.Unlock()
		for _, f := range list {
			switch {
			case f.unsealed:
				s.followUnsealed(ctx, f)
			case f.restored && !f.taken:
				s.tell(ctx, []*pb.ShardReport{f.report()})
			}
		}
	}
}

// followUnsealed reports a finding again until its shard is finalized, and then once more
// unless the shard has been repaired. The claim keeps a repair from coming in between.
func (s *scrub) followUnsealed(ctx context.Context, f finding) {
	ref := refIn(f.shard)
	end, err := s.janitor.begin(ref.ShardKey)
	if err != nil {
		return
	}
	defer end()
	switch state := s.state(ref); {
	case s.dev.Store.Err() != nil:
		return
	case state == store.StateFinalized:
		_, _, err := Verify(s.dev.Store, ref, func(at layout.ShardOffset, buf []byte) error { return s.dev.read(ctx, ref, at, buf) })
		if passing(err) || err != nil && !s.tell(ctx, []*pb.ShardReport{f.report()}) {
			return
		}
	case state != 0 && state != store.StateIncomplete:
		s.tell(ctx, []*pb.ShardReport{f.report()})
		return
	}
	s.update(func(o *finding) bool {
		o.unsealed = o.unsealed && !f.same(*o)
		return true
	})
}

// tell tries once to report bad shards.
func (j *Janitor) tell(ctx context.Context, reports []*pb.ShardReport) (taken bool) {
	telling, cancel := context.WithTimeout(ctx, tellTimeout)
	defer cancel()
	err := j.cfg.Meta.Do(telling, func(ctx context.Context, m pb.MetaClient) error {
		_, err := m.ReportShards(ctx, &pb.ReportShardsRequest{Reports: reports})
		return err
	})
	if err != nil && ctx.Err() == nil {
		j.log.Warn("cannot report bad shards", "err", err)
	}
	return err == nil
}
