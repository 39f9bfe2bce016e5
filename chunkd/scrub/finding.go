package scrub

import (
	"context"
	"slices"
	"time"

	"google.golang.org/protobuf/proto"

	"strake/chunkd/rebuild"
	"strake/chunkd/store"
	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/task"
	"strake/proto/pb"
)

const (
	// reportTimeout bounds one attempt to report findings.
	reportTimeout = 30 * time.Second
	// reportRetry is the wait between two attempts.
	reportRetry = 10 * time.Second
)

// finding describes a problem with a shard.
type finding struct {
	shard    *pb.ShardRef
	at       layout.ShardOffset
	kind     errs.Kind // Internal if it cannot be repaired; otherwise the leader has the shard rebuilt
	text     string
	accepted bool // the metadata service has accepted the report
	// unsealed means that the shard was not finalized. The leader holds such a report in memory only.
	unsealed bool
	restored bool // loaded from the history after a restart
}

// same reports whether two findings describe the same damage.
func (f finding) same(o finding) bool {
	return f.at == o.at && f.kind == o.kind && proto.Equal(f.shard, o.shard)
}

func (f finding) report() *pb.ShardReport {
	return &pb.ShardReport{Shard: f.shard, Kind: uint32(f.kind), Offset: uint64(f.at), Detail: "scrub: " + f.text}
}

func findingsToPB(list []finding) (out []*pb.ScrubFinding) {
	for _, f := range list {
		out = append(out, &pb.ScrubFinding{Shard: f.shard, Offset: uint64(f.at), Message: f.text, Kind: uint32(f.kind), Taken: f.accepted, Unsealed: f.unsealed})
	}
	return out
}

// report records findings and sends them to the metadata service.
func (s *deviceScrub) report(ctx context.Context, list ...finding) {
	var reports []*pb.ShardReport
	s.mu.Lock()
	for _, f := range list {
		s.owner.log.Warn("scrub found a bad shard", "segment", f.shard.Segment, "shard", f.shard.Shard, "device", f.shard.Device, "err", f.text)
		s.stats.Found++
		s.findings = append(slices.DeleteFunc(s.findings, f.same), f)
		reports = append(reports, f.report())
	}
	s.findings = s.findings[max(0, len(s.findings)-keptFindings):]
	s.mu.Unlock()
	if len(reports) == 0 {
		return
	}
	s.save()
	if !s.send(ctx, reports) {
		s.unreported = reports
	}
}

// resend repeats a failed report until the leader accepts it. The cycle blocks meanwhile, so at most one
// shard's findings are pending, and none are dropped. Nothing could be repaired without the leader anyway.
func (s *deviceScrub) resend(ctx context.Context) {
	for len(s.unreported) > 0 && task.Real.Sleep(ctx, reportRetry) == nil {
		if s.send(ctx, s.unreported) {
			s.unreported = nil
		}
	}
}

// send tries once to report findings, and records that they were accepted.
func (s *deviceScrub) send(ctx context.Context, reports []*pb.ShardReport) (taken bool) {
	if !s.owner.send(ctx, &pb.ReportShardsRequest{Reports: reports}) {
		return false
	}
	s.update(func(f *finding) bool {
		newlyAccepted := !f.accepted && slices.ContainsFunc(reports, func(r *pb.ShardReport) bool { return r.Shard == f.shard })
		f.accepted = f.accepted || newlyAccepted
		return newlyAccepted
	})
	return true
}

// update applies change to every finding, and saves them if it reports a change.
func (s *deviceScrub) update(change func(*finding) bool) {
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

// resendLoop resends the reports that the leader may not have. These are the ones that were not accepted before a
// restart, and the ones for unsealed shards, which a new leader does not know about.
func (s *deviceScrub) resendLoop() {
	for ctx := s.owner.ctx; task.Real.Sleep(ctx, reportRetry) == nil; {
		s.mu.Lock()
		list := slices.Clone(s.findings)
		s.mu.Unlock()
		for _, f := range list {
			switch {
			case f.unsealed:
				s.resendUnsealed(ctx, f)
			case f.restored && !f.accepted:
				s.send(ctx, []*pb.ShardReport{f.report()})
			}
		}
	}
}

// resendUnsealed reports a finding again until its shard is finalized, and then once more
// unless the shard has been repaired. It claims the shard, so that no repair can run in the meantime.
func (s *deviceScrub) resendUnsealed(ctx context.Context, f finding) {
	ref := refFromPB(f.shard)
	end, err := s.owner.cfg.Rebuilder.Claim(ref.ShardKey)
	if err != nil {
		return
	}
	defer end()
	switch state := s.state(ref); {
	case s.dev.Store.Err() != nil:
		return
	case state == store.StateFinalized:
		_, _, err := rebuild.Verify(&s.dev, ref, func(at layout.ShardOffset, buf []byte) error { return s.dev.Read(ctx, ref, at, buf) })
		if transient(err) || err != nil && !s.send(ctx, []*pb.ShardReport{f.report()}) {
			return
		}
	case state != 0 && state != store.StateIncomplete:
		s.send(ctx, []*pb.ShardReport{f.report()})
		return
	}
	s.update(func(o *finding) bool {
		o.unsealed = o.unsealed && !f.same(*o)
		return true
	})
}

// send tries once to deliver a report to the metadata leader.
func (sc *Scrubber) send(ctx context.Context, report *pb.ReportShardsRequest) (taken bool) {
	callCtx, cancel := context.WithTimeout(ctx, reportTimeout)
	defer cancel()
	err := sc.cfg.Meta.Do(callCtx, func(ctx context.Context, m pb.MetaClient) error {
		_, err := m.ReportShards(ctx, report)
		return err
	})
	if err != nil && ctx.Err() == nil {
		sc.log.Warn("cannot report bad shards", "err", err)
	}
	return err == nil
}
