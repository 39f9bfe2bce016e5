package server

import (
	"context"
	"fmt"
	"time"

	"strake/internal/layout"
	"strake/meta/reconcile"
	"strake/meta/state"
	"strake/proto/pb"
)

// maxProblems bounds the sentences of a status.
const maxProblems = 64

// Status implements pb.MetaServer.
func (s *Server) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusReply, error) {
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	counts, health := view.Counts(), view.Health(s.alive.present)
	r := &pb.StatusReply{
		Cell: uint64(view.Cell().ID), ShardLength: uint64(view.Cell().ShardLength), AppliedIndex: view.Applied(),
		Volumes: uint64(counts.Volumes), Segments: uint64(counts.Segments),
		SegmentsDegraded: uint64(health.Degraded), SegmentsAtRisk: uint64(health.AtRisk), SegmentsLost: uint64(health.Lost),
		UnsealedWithoutWriter: uint64(counts.UnsealedWithoutWriter),
	}
	for _, m := range s.replica.Members() {
		r.Members = append(r.Members, &pb.Member{Address: m.Address, Leader: m.Leader, Voter: m.Voter, Reachable: m.Reachable, Lag: m.Lag})
	}
	s.countServers(view, r)
	c := &conditions{}
	for _, text := range s.problems(view, r) {
		c.problem("other", "%s", text)
	}
	for _, check := range s.checks() {
		check(view, c)
	}
	r.Problems, r.Warnings = sentences(c.problems), sentences(c.warnings)
	return r, nil
}

// countServers fills in servers and bytes, with the newest figures.
func (s *Server) countServers(view *state.View, r *pb.StatusReply) {
	for _, srv := range view.Servers() {
		if srv.Up && s.alive.up(srv.ID) {
			r.ServersUp++
		} else {
			r.ServersDown++
		}
	}
	for _, d := range view.Devices() {
		said, ok := s.alive.figures(d.ID)
		if ok {
			d.Total, d.Used, d.Reserved = said.Total, said.Used, said.Reserved
		}
		if d.State == state.DeviceDead {
			continue
		}
		r.TotalBytes += d.Total
		r.UsedBytes += d.Used
		r.ReservedBytes += d.Reserved
		r.OtherBytes += said.other
	}
}

// problems gives a sentence for each thing that an operator should look at, the
// worst first.
func (s *Server) problems(view *state.View, r *pb.StatusReply) []string {
	var list []string
	add := func(format string, args ...any) {
		if len(list) < maxProblems {
			list = append(list, fmt.Sprintf(format, args...))
		}
	}
	if r.SegmentsLost > 0 {
		add("%s", s.cellLoss(view))
	}
	if r.SegmentsAtRisk > 0 {
		add("%s can lose no more shard", layout.CountText(r.SegmentsAtRisk, "segment", "segments"))
	}
	if n := s.homeless(); n > 0 && r.SegmentsDegraded > 0 { // the planner's count is of its last look
		add("the rebuild is stuck: for shards of %s no device is left; add servers or devices", layout.CountText(n, "segment", "segments"))
	}
	s.lackOfRoom(view, add)
	s.stuckVolumes(view, add)
	for _, m := range r.Members {
		if !m.Reachable {
			add("metadata server %s does not answer", m.Address)
		} else if !m.Voter {
			add("metadata server %s has no vote yet: it is %s behind", m.Address, layout.CountText(m.Lag, "entry", "entries"))
		}
	}
	for _, srv := range view.Servers() {
		switch {
		case !srv.Up || !s.alive.present(srv.ID):
			add("chunk server %d at %s is down%s", srv.ID, srv.DataAddress, afterServer(view, &srv, r.SegmentsLost > 0))
		case !s.alive.up(srv.ID):
			add("chunk server %d at %s was not heard by the new leader yet", srv.ID, srv.DataAddress)
		}
	}
	for _, d := range view.Devices() {
		if text := s.alive.rival(d.ID); text != "" {
			add("%s", text)
		}
		if d.State == state.DeviceLimping {
			_, why := s.control.limps(&d)
			add("device %d of server %d limps and gets no new segments: %s", d.ID, d.Server, why)
		}
		if d.State == state.DeviceDown || d.State == state.DeviceDead && !replaced(view, &d) {
			add("device %d of server %d is %s%s", d.ID, d.Server, d.State, afterDevice(view, &d, r.SegmentsLost > 0))
		}
	}
	if n := s.reports.count(); n > 0 {
		add("clients and scrubs found %s missing or corrupt since this server leads", layout.CountText(n, "shard", "shards"))
	}
	if r.SegmentsDegraded > r.SegmentsAtRisk+r.SegmentsLost {
		add("%s a shard", layout.CountText(r.SegmentsDegraded, "segment misses", "segments miss"))
	}
	return list
}

// homeless counts the segments with a shard for which the planner finds no device.
func (s *Server) homeless() (n int) {
	s.control.with(func(p *reconcile.Planner, _ time.Duration) {
		met, _ := p.Progress()
		n = met.Homeless
	})
	return n
}

// afterServer gives the next step for a server that is down. While segments are lost their
// advice stands alone: a restored cell does not know all that a server holds.
func afterServer(view *state.View, srv *state.Server, loss bool) string {
	switch {
	case loss:
		return ""
	case view.MayForget(srv) == nil:
		return fmt.Sprintf(" and holds nothing any more\nstart it again, or forget it: strake server rm %d --yes", srv.ID)
	}
	return "\nstart it again, or see what becomes of its shards: strake rebuild status"
}

// afterDevice is the same for a device that is down or dead, unless its server's step covers it.
func afterDevice(view *state.View, d *state.Device, loss bool) string {
	switch srv, _ := view.Server(d.Server); {
	case loss || !srv.Up:
		return ""
	case empty(view, d.ID):
		return fmt.Sprintf(" and holds nothing any more\ngive it up for ever: strake device replace %d --yes", d.ID)
	}
	return "\nsee what becomes of its shards: strake rebuild status"
}

// stuckVolumes names volumes whose recovery can't decide.
func (s *Server) stuckVolumes(view *state.View, add func(string, ...any)) {
	page, _ := view.Unrecovered(0, maxProblems)
	for _, v := range page {
		if v.Undecided != "" {
			add("volume %s/%s can't be recovered: %s", v.Tenant, v.Name, v.Undecided)
		}
	}
}
