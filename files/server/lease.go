package server

import (
	"context"
	"time"

	"strake/files"
	"strake/files/names"
	"strake/internal/errs"
	"strake/internal/plantedbug"
	"strake/internal/task"
	"strake/proto/filespb"
)

const (
	// tick is the period of the server's tasks.
	tick = 500 * time.Millisecond
	// readLease is how long the server answers after it last proved that it holds the index volume's lease. Its
	// successor waits for leaseWait, which covers the last lease on names, and clocks of different speeds.
	readLease = time.Second
	leaseWait = readLease + files.DirectoryLease + readLease/10
	// idleReportTicks is the period of reports while no node has a session.
	idleReportTicks = 4
)

// extendLease records that the server still held the index volume's lease at the given time.
func (s *Server) extendLease(from time.Time) {
	s.mu.Lock()
	defer s.mu.Unlock()
	if until := from.Add(readLease); until.After(s.validUntil) {
		s.validUntil = until
	}
}

func (s *Server) leaseValid() bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.cfg.RT.LeaseNow().Before(s.validUntil) || plantedbug.Is(plantedbug.ReplacedServerAnswers)
}

// confirm returns nil if no other name server was serving at some time during the call.
func (s *Server) confirm(ctx context.Context) error {
	if s.leaseValid() {
		return nil
	}
	if err := s.confirming.Acquire(ctx); err != nil {
		return err
	}
	defer s.confirming.Release()
	if s.leaseValid() {
		return nil
	}
	if _, err := s.report(ctx, 0); err != nil {
		return errs.New(errs.Unavailable, "", "the name server cannot confirm its lease: %v", err)
	}
	return nil
}

// reportIfDue returns the task that reports to the leader, and so renews the lease.
func (s *Server) reportIfDue() func() {
	idle := 0
	return func() {
		idle++
		if idle < idleReportTicks && s.status().Nodes == 0 {
			return
		}
		idle = 0
		_, _ = s.report(s.ctx, 0) // a call that needs the lease gets the error
	}
}

// report sends the server's state to the leader, and learns the settings. It ends a server that has lost its volume.
// filespb.ReportFileSystemRequest explains floor.
func (s *Server) report(ctx context.Context, floor uint64) (*filespb.ReportFileSystemReply, error) {
	began := s.cfg.RT.LeaseNow()
	request := &filespb.ReportFileSystemRequest{Id: s.cfg.ID, Epoch: s.epoch, Server: s.status(), Floor: floor}
	request.Held, request.QuotaStamp = s.held.Load(), s.quotaStamp()
	reply, err := s.cfg.Cell.Meta().ReportFileSystem(ctx, request)
	if kind := errs.KindOf(err); kind == errs.LeaseLost || kind == errs.NotFound {
		s.stop(err)
	}
	if err != nil {
		return nil, err
	}
	s.extendLease(began)
	s.mu.Lock()
	defer s.mu.Unlock()
	s.fromCell = reply
	if reply.QuotaStamp != request.QuotaStamp {
		s.learnQuotas(reply)
	}
	s.settings = names.Settings{Bytes: reply.SizeBytes, Cache: reply.Cache, AllowedFormat: reply.Format}
	if s.state != nil {
		s.applyReport()
	}
	if s.state != nil && reply.SetBackTo != "" { // Only a starting server can set the index back.
		s.stop(errs.New(errs.Canceled, "", "the file system must return to a snapshot"))
	}
	return reply, nil
}

// applyReport applies the settings in the leader's last reply to the state. The caller holds mu.
func (s *Server) applyReport() {
	if s.state.Settings != s.settings || s.fromCell.RewriteIndex {
		s.state.Settings = s.settings
		task.Notify(s.wakeLog) // writeLog publishes the settings, and writes checkpoints
	}
	s.state.CacheLimit = s.fromCell.CacheLimitBytes
	s.state.NoRoom, s.state.QuotasSuspended = s.fromCell.IndexFull, s.fromCell.QuotasSuspended
	s.state.Unfit = make(map[files.VolumeNumber]bool, len(s.fromCell.UnfitVolumes))
	for _, number := range s.fromCell.UnfitVolumes {
		s.state.Unfit[files.VolumeNumber(number)] = true
	}
}

// lastReply returns the leader's reply to the last report.
func (s *Server) lastReply() *filespb.ReportFileSystemReply {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.fromCell
}

func (s *Server) status() *filespb.NameServer {
	s.mu.Lock()
	defer s.mu.Unlock()
	out := &filespb.NameServer{Server: s.cfg.ChunkServer, Secret: s.cfg.Secret, Nodes: uint64(len(s.sessions)), Problem: s.problem}
	if s.problem == "" && s.logStalled() {
		out.Problem = files.LogStalled
	}
	if view := s.durable.Load(); view != nil {
		out.Ready = true
		out.UsedBytes = view.UsedBytes() + s.state.Books.Removed()*files.BlockSize
		out.Names = view.Names()
		out.IndexBytes = uint64(view.Tree().Bytes())
		out.Format = view.Format()
	}
	for _, node := range s.sessions {
		if node.unshared {
			out.UnsharedNodes++
		}
	}
	return out
}
