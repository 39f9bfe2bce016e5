package janitor

import (
	"context"
	"time"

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
}

func findingsOut(list []finding) (out []*pb.ScrubFinding) {
	for _, f := range list {
		out = append(out, &pb.ScrubFinding{Shard: f.shard, Offset: uint64(f.at), Message: f.text, Kind: uint32(f.kind), Taken: f.taken})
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
		s.findings = append(s.findings, f)
		reports = append(reports, &pb.ShardReport{Shard: f.shard, Kind: uint32(f.kind), Offset: uint64(f.at), Detail: "scrub: " + f.text})
	}
	s.findings = s.findings[max(0, len(s.findings)-keptFindings):]
	s.mu.Unlock()
	if len(reports) > 0 && !s.tell(ctx, reports) {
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

// tell tries once to report the latest findings; all before them were taken.
func (s *scrub) tell(ctx context.Context, reports []*pb.ShardReport) (taken bool) {
	if !s.janitor.tell(ctx, reports) {
		return false
	}
	s.mu.Lock()
	defer s.mu.Unlock()
	for i := range s.findings {
		s.findings[i].taken = true
	}
	return true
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
		j.log.Warn("bad shards not reported", "err", err)
	}
	return err == nil
}
