package session

import (
	"cmp"
	"context"
	"slices"
	"sync"
	"time"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/proto/blocksum/mismatch"
	"strake/proto/pb"
)

const (
	// maxReports and maxDeviceReports limit the queued reports. Further ones are dropped:
	// the next read of a bad shard reports it again.
	maxReports       = 256
	maxDeviceReports = 64
	// reportEvery is how long reports are collected before they are sent.
	reportEvery = time.Second
	// reportAgain is how long duplicates of a report are suppressed. maxReported limits how many reports
	// are remembered for that purpose.
	reportAgain = time.Minute
	maxReported = 4096
)

// reporter queues reports for the metadata service. It is best effort and never delays a
// read.
type reporter struct {
	mu      sync.Mutex // guards all below
	shards  []*pb.ShardReport
	devices []*pb.DeviceReport      // the latest report for each device
	queued  map[reportKey]time.Time // when each shard report was last queued
	sending bool                    // a task will send what is queued
}

type reportKey struct {
	shard layout.ShardKey
	kind  errs.Kind
	cause mismatch.Cause
}

// ReportShard reports a shard that failed a read, so that it gets repaired.
func (s *Session) ReportShard(segment *Segment, shard layout.ShardIndex, kind errs.Kind, at layout.ShardOffset) {
	key := reportKey{shard: layout.ShardKey{Segment: segment.ID, Shard: shard}, kind: kind}
	s.queueReport(key, &pb.ShardReport{Shard: segment.RefPB(shard), Kind: uint32(kind), Offset: uint64(at)})
}

// RecordMismatch counts and logs a wrong block. It also passes it to the metadata leader, because
// many clients have neither a log nor metrics. That starts no repair.
func (s *Session) RecordMismatch(e mismatch.Event) {
	if e.Cause == mismatch.None {
		return
	}
	mismatch.Found.Record(cmp.Or(s.MismatchLog, s.Log), e)
	shard := &pb.ShardRef{Segment: uint64(e.At.Segment), Shard: uint32(e.At.Shard)}
	s.queueReport(reportKey{shard: e.At.ShardKey, cause: e.Cause}, &pb.ShardReport{Shard: shard, Offset: uint64(e.At.Offset), Detail: e.Detail, Mismatch: string(e.Cause)})
}

func (s *Session) queueReport(key reportKey, report *pb.ShardReport) {
	r := &s.reports
	r.mu.Lock()
	defer r.mu.Unlock()
	now := s.RT.Now()
	if last, ok := r.queued[key]; len(r.shards) >= maxReports || ok && now.Sub(last) < reportAgain {
		return
	}
	if r.queued == nil || len(r.queued) > maxReported {
		r.queued = map[reportKey]time.Time{}
	}
	r.queued[key] = now
	r.shards = append(r.shards, report)
	r.sending = r.sending || s.tasks.Go(s.sendReports)
}

// ReportDevice reports that a device is slow, or is healthy again.
func (s *Session) ReportDevice(d *pb.DeviceReport) {
	r := &s.reports
	r.mu.Lock()
	defer r.mu.Unlock()
	r.devices = slices.DeleteFunc(r.devices, func(old *pb.DeviceReport) bool { return old.Device == d.Device })
	if len(r.devices) < maxDeviceReports {
		r.devices = append(r.devices, d)
		r.sending = r.sending || s.tasks.Go(s.sendReports)
	}
}

// sendReports waits for more reports and sends them together. It sends them even if the
// session is closing, because a program usually exits right after a failed read.
func (s *Session) sendReports() {
	_ = s.RT.Sleep(s.ctx, reportEvery)
	r := &s.reports
	r.mu.Lock()
	request := &pb.ReportShardsRequest{Session: uint64(s.ID()), Reports: r.shards, Devices: r.devices}
	r.shards, r.devices, r.sending = nil, nil, false
	r.mu.Unlock()
	ctx, cancel := s.RT.WithTimeout(context.WithoutCancel(s.ctx), reportEvery)
	defer cancel()
	_, _ = Do(ctx, s.Meta, pb.MetaClient.ReportShards, request)
}
