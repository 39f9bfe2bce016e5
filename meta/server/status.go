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

const (
	// maxProblems bounds the sentences of a status.
	maxProblems = 64
	// maxLag is how many log entries a metadata server may be behind in a healthy cell.
	maxLag = 1024
)

// Status implements pb.MetaServer.
func (s *Server) Status(ctx context.Context, _ *pb.StatusRequest) (*pb.StatusReply, error) {
	view, err := s.fresh(ctx)
	if err != nil {
		return nil, err
	}
	r, _ := s.status(view)
	return r, nil
}

// status describes the cell, for Status and for the metrics.
func (s *Server) status(view *state.View) (*pb.StatusReply, *conditions) {
	counts, health := view.Counts(), view.Health(s.alive.present)
	space, _ := s.space(view)
	r := &pb.StatusReply{
		Cell: uint64(view.Cell().ID), ShardLength: uint64(view.Cell().ShardLength), AppliedIndex: view.Applied(),
		Volumes: uint64(counts.Volumes), Segments: uint64(counts.Segments),
		SegmentsDegraded: uint64(health.Degraded), SegmentsAtRisk: uint64(health.AtRisk), SegmentsLost: uint64(health.Lost),
		UnsealedWithoutWriter: uint64(counts.UnsealedWithoutWriter),
		TotalBytes:            space.total, UsedBytes: space.used, ReservedBytes: space.reserved, OtherBytes: space.other,
	}
	for _, m := range s.replica.Members() {
		r.Members = append(r.Members, &pb.Member{Address: m.Address, Leader: m.Leader, Voter: m.Voter, Reachable: m.Reachable, Lag: m.Lag})
	}
	for _, srv := range view.Servers() {
		if srv.Up && s.alive.up(srv.ID) {
			r.ServersUp++
		} else {
			r.ServersDown++
		}
	}
	c := s.conditions(view, r)
	r.Problems, r.Warnings = sentences(c.problems), sentences(c.warnings)
	return r, c
}

// conditions finds everything that an operator should look at, the worst first.
func (s *Server) conditions(view *state.View, r *pb.StatusReply) *conditions {
	c := &conditions{}
	if r.SegmentsLost > 0 {
		c.problem(kindLost, "%s", s.cellLoss(view))
	}
	if r.SegmentsAtRisk > 0 {
		c.problem(kindAtRisk, "%s no redundancy left", layout.CountText(r.SegmentsAtRisk, "segment has", "segments have"))
	}
	if n := s.homeless(); n > 0 && r.SegmentsDegraded > 0 { // the planner's count is of its last look
		c.problem(kindRebuildStuck, "the rebuild is stuck: no device can take the missing shards of %s; add servers or devices", layout.CountText(n, "segment", "segments"))
	}
	s.checkRoom(view, geometries(view), c)
	s.checkFill(view, c)
	checkRecoveries(view, c)
	checkMembers(r.Members, c)
	s.checkServers(view, r.SegmentsLost > 0, c)
	s.checkDevices(view, r.SegmentsLost > 0, c)
	for _, check := range s.checks() {
		check(view, c)
	}
	if n := s.reports.count(); n > 0 {
		c.problem(kindBadShards, "clients and scrubs found %s missing or corrupt since this server became leader", layout.CountText(n, "shard", "shards"))
	}
	if r.SegmentsDegraded > r.SegmentsAtRisk+r.SegmentsLost {
		c.problem(kindDegraded, "%s missing a shard", layout.CountText(r.SegmentsDegraded, "segment is", "segments are"))
	}
	return c
}

func checkMembers(members []*pb.Member, c *conditions) {
	for _, m := range members {
		switch lag := layout.CountText(m.Lag, "entry", "entries"); {
		case !m.Reachable:
			c.problem(kindMemberDown, "metadata server %s is unreachable", m.Address)
		case !m.Voter:
			c.problem(kindMemberBehind, "metadata server %s has no vote yet: it is %s behind", m.Address, lag)
		case m.Lag > maxLag:
			c.problem(kindMemberBehind, "metadata server %s is %s behind the leader", m.Address, lag)
		}
	}
}

func (s *Server) checkServers(view *state.View, loss bool, c *conditions) {
	servers := view.Servers()
	if len(servers) == 0 {
		c.warning(kindNoServers, "the cell has no chunk servers\nstart one: strake chunkd serve --help")
	}
	for _, srv := range servers {
		switch {
		case !srv.Up || !s.alive.present(srv.ID):
			c.problem(kindServerDown, "chunk server %d at %s is down%s", srv.ID, srv.DataAddress, afterServer(view, &srv, loss))
		case !s.alive.up(srv.ID):
			c.problem(kindServerDown, "chunk server %d at %s has not sent a heartbeat to the new leader yet", srv.ID, srv.DataAddress)
		}
	}
}

func (s *Server) checkDevices(view *state.View, loss bool, c *conditions) {
	for _, d := range view.Devices() {
		if text := s.alive.rival(d.ID); text != "" {
			c.problem(kindDeviceCopied, "%s", text)
		}
		if d.State == state.DeviceLimping {
			_, why := s.control.limps(&d)
			c.problem(kindDeviceSlow, "device %d of server %d is slow (limping) and gets no new segments: %s", d.ID, d.Server, why)
		}
		if d.State == state.DeviceDown || d.State == state.DeviceDead && !replaced(view, &d) {
			text := fmt.Sprintf("device %d of server %d is %s%s", d.ID, d.Server, d.State, afterDevice(view, &d, loss))
			if said, _ := s.alive.figures(d.ID); said.fault != "" {
				text += "\nits server reports: " + said.fault
			}
			c.problem(kindDeviceFailed, "%s", text)
		}
	}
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
		return fmt.Sprintf(" and holds no shards\nstart it again, or remove it: strake server rm %d --yes", srv.ID)
	}
	return "\nstart it again, or follow the rebuild of its shards: strake rebuild status"
}

// afterDevice is the same for a device that is down or dead, unless its server's step covers it.
func afterDevice(view *state.View, d *state.Device, loss bool) string {
	switch srv, _ := view.Server(d.Server); {
	case loss || !srv.Up:
		return ""
	case empty(view, d.ID):
		return fmt.Sprintf(" and holds no shards\nretire it permanently: strake device replace %d --yes", d.ID)
	}
	return "\nfollow the rebuild of its shards: strake rebuild status"
}

// checkRecoveries names volumes whose recovery can't decide.
func checkRecoveries(view *state.View, c *conditions) {
	page, _ := view.Unrecovered(0, maxProblems)
	for _, v := range page {
		if v.Undecided != "" {
			c.problem(kindRecoveryBlocked, "volume %s/%s can't be recovered: %s", v.Tenant, v.Name, v.Undecided)
		}
	}
}
