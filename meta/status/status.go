package status

import (
	"cmp"
	"context"
	"fmt"
	"slices"
	"time"

	"strake/internal/layout"
	"strake/meta/fleet"
	"strake/meta/leader"
	"strake/meta/repair/reconcile"
	"strake/meta/replica"
	"strake/meta/state"
	"strake/meta/upgrade"
	"strake/proto/pb"
)

const (
	// maxProblems limits the conditions in a status.
	maxProblems = 64
	// maxLag is how many log entries a metadata server may be behind in a healthy cell.
	maxLag = 1024
)

// Reporter builds reports. It is safe for concurrent use.
type Reporter struct {
	*leader.Leader
	Policies      Policies         // set before the first report; nil means none
	Standbys      Standbys         // likewise
	NameServers   NameServers      // may be nil
	Upgrade       *upgrade.Service // may be nil
	exposureCache exposureCache
	survivals     survivalCache
	summary       fleet.Summary[*overview]
}

// New returns a Reporter on a leader's controllers.
func New(l *leader.Leader) *Reporter { return &Reporter{Leader: l} }

// Cell returns the status of the cell.
func (rp *Reporter) Cell(ctx context.Context, view *state.View) *pb.StatusReply {
	r, _ := rp.status(view, rp.Store.CheckedMembers(ctx))
	rp.addRoom(view, r)
	return r
}

// status describes the cell, for Cell and for the metrics.
func (rp *Reporter) status(view *state.View, members []replica.Member) (*pb.StatusReply, *conditions) {
	counts, health := view.Counts(), view.Health(rp.Alive.Present)
	space, _ := rp.space(view, layout.Tiers[:]...)
	r := &pb.StatusReply{
		Cell: uint64(view.Cell().ID), ShardLength: uint64(view.Cell().ShardLength), AppliedIndex: view.Applied(),
		Volumes: userVolumes(view), Segments: uint64(counts.Segments),
		SegmentsDegraded: uint64(health.Degraded), SegmentsAtRisk: uint64(health.AtRisk), SegmentsLost: uint64(health.Lost),
		UnsealedWithoutWriter: uint64(counts.UnsealedWithoutWriter),
		TotalBytes:            space.total, UsedBytes: space.used, ReservedBytes: space.reserved, OtherBytes: space.other,
		Tiers: rp.tiers(view), GuaranteedBytes: guaranteed(view, ""),
	}
	for _, m := range members {
		r.Members = append(r.Members, &pb.Member{Address: m.Address, Leader: m.Leader, Voter: m.Voter, Reachable: m.Reachable, Lag: m.Lag})
	}
	for _, srv := range view.Servers() {
		if srv.Up && rp.Alive.Up(srv.ID) {
			r.ServersUp++
		} else if successor(view, &srv) == 0 {
			r.ServersDown++
		}
	}
	c := rp.conditions(view, r)
	r.Problems, r.Warnings = summarize(c.problems), summarize(c.warnings)
	return r, c
}

// conditions finds everything that needs an operator's attention, the worst first.
func (rp *Reporter) conditions(view *state.View, r *pb.StatusReply) *conditions {
	c, o := &conditions{}, rp.overview(view)
	if r.SegmentsLost > 0 {
		c.problem(kindLost, "%s", rp.cellLoss(view))
	}
	if r.SegmentsAtRisk > 0 {
		c.problem(kindAtRisk, "%s%s", atRiskText(int(r.SegmentsAtRisk)), inVolumes(view, rp.damage(view).atRisk))
	}
	if n := rp.unplaceable(); n > 0 && r.SegmentsDegraded > 0 { // the planner's count is from its last round
		c.problem(kindRebuildStuck, "the rebuild is stuck: no device can take the missing shards of %s; %s", layout.CountText(n, "segment", "segments"), cmp.Or(rp.rebuildObstacle(view), "add servers or devices"))
	}
	for _, tier := range layout.Tiers {
		rp.checkRoom(view, o, tier, geometries(view, tier), c)
	}
	rp.checkFill(view, c)
	rp.checkOutage(view, r, c)
	checkRecoveries(view, c)
	rp.checkLinks(view, c)
	checkMembers(r.Members, c)
	rp.checkServers(view, r.SegmentsLost > 0, c)
	rp.checkPauses(view, c)
	rp.checkDevices(view, r.SegmentsLost > 0, c)
	rp.checkParity(view, c)
	rp.checkRejections(view, c)
	rp.checkRefusals(view, c)
	rp.checkReadiness(view, c)
	rp.checkBlocked(view, c)
	rp.checkEmergencies(view, c)
	rp.checkHosts(view, o, c)
	rp.checkSurvival(view, o, r, c)
	rp.checkFileSystems(view, c)
	rp.checkCrowded(view, c)
	if n := rp.Reports.Count(); n > 0 {
		c.problem(kindBadShards, "clients and scrubs found %s missing or corrupt since this server became leader", layout.CountText(n, "shard", "shards"))
	}
	if r.SegmentsDegraded > r.SegmentsAtRisk+r.SegmentsLost {
		c.problem(kindDegraded, "%s", degradedText(int(r.SegmentsDegraded)))
	}
	rp.checkBackups(view, c)
	rp.checkNameServers(view, c)
	r.Rdma = rp.checkRDMA(view, c)
	rp.checkConnections(view, c)
	rp.checkUpgrade(view, r, c)
	rp.checkHashes(view, r, c)
	return c
}

// checkUpgrade adds the format level to a status, and warns while an upgrade is unfinished.
func (rp *Reporter) checkUpgrade(view *state.View, r *pb.StatusReply, c *conditions) {
	if rp.Upgrade == nil {
		return
	}
	report := rp.Upgrade.Report(view)
	r.FormatLevel, r.Finalized = uint32(report.Level), report.Finalized()
	r.RollbackTo, r.FeaturesOff = report.RollbackTo, report.Level.Off()
	if text := report.Warning(); text != "" {
		c.warning(kindUpgradeUnfinished, "%s", text)
	}
}

// checkHashes counts the shards from before the cell was finalized that still lack block hashes.
func (rp *Reporter) checkHashes(view *state.View, r *pb.StatusReply, c *conditions) {
	for _, srv := range view.Servers() {
		for _, id := range srv.Devices {
			if stats, _ := rp.Alive.Stats(id); stats.Unhashed > 0 && rp.Alive.Up(srv.ID) {
				r.ShardsWithoutHashes += stats.Unhashed
			}
		}
	}
	if r.ShardsWithoutHashes > 0 {
		c.warning(kindHashesMissing, "%s no block hashes yet, so a misdirected write could go unnoticed there\n"+
			"the periodic scrub adds them; to do that now: strake scrub start", layout.CountText(r.ShardsWithoutHashes, "older shard has", "older shards have"))
	}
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

func (rp *Reporter) checkServers(view *state.View, loss bool, c *conditions) {
	servers := view.Servers()
	if len(servers) == 0 {
		c.warning(kindNoServers, "the cell has no chunk servers\nstart one: strake chunkd serve --help")
	}
	for _, srv := range servers {
		switch next := successor(view, &srv); {
		case next != 0:
			c.warning(kindServerReplaced, "chunk server %d has no devices left, and server %d has taken its place\nremove it from the list: strake server rm %[1]d --yes", srv.ID, next)
		case !srv.Up && rp.maintenanceNote(view, srv.ID) != "":
			c.problem(kindServerDown, "chunk server %d at %s is down; %s", srv.ID, srv.DataAddress, rp.maintenanceNote(view, srv.ID))
		case !srv.Up || !rp.Alive.Present(srv.ID):
			c.problem(kindServerDown, "chunk server %d at %s is down%s", srv.ID, srv.DataAddress, serverAdvice(view, &srv, loss))
		case !rp.Alive.Up(srv.ID):
			c.problem(kindServerDown, "chunk server %d at %s has not sent a heartbeat to the new leader yet", srv.ID, srv.DataAddress)
		}
	}
}

// successor returns the server that has taken the place of one whose devices were all replaced, or 0. A server's
// identity is stored on its drives, so a machine with only new drives joins as a new server.
func successor(view *state.View, old *state.Server) layout.ServerID {
	inService := func(id layout.DeviceID) bool {
		d, _ := view.Device(id)
		return !replaced(view, &d)
	}
	if old.Up || slices.ContainsFunc(old.Devices, inService) {
		return 0
	}
	for _, s := range slices.Backward(view.Servers()) {
		if s.ID > old.ID && (s.DataAddress == old.DataAddress || s.Domain == old.Domain) {
			return s.ID
		}
	}
	return 0
}

// checkPauses warns of the servers that keep pausing, unless a faulty link explains that.
func (rp *Reporter) checkPauses(view *state.View, c *conditions) {
	for _, s := range view.Servers() {
		if rp.Alive.Pausing(s.ID) && !rp.Links.Faulty(s.ID) {
			c.warning(kindServerPausing, "chunk server %d at %s keeps pausing, so it runs no name servers or archive jobs\n"+
				"check its machine for swapping, a CPU limit or a paused virtual machine, and check its network link", s.ID, s.DataAddress)
		}
	}
}

func (rp *Reporter) checkDevices(view *state.View, loss bool, c *conditions) {
	for d := range view.AllDevices() {
		if text := rp.Alive.Refusal(d.ID); text != "" {
			c.problem(kindDeviceCopied, "%s", text)
		}
		if d.State == state.DeviceLimping {
			rp.checkSlowDevice(&d, c)
		}
		if d.State == state.DeviceDown || d.State == state.DeviceDead && !replaced(view, &d) {
			text := fmt.Sprintf("device %d of server %d is %s%s", d.ID, d.Server, d.State, deviceAdvice(view, &d, loss))
			if stats, _ := rp.Alive.Stats(d.ID); stats.Fault != "" {
				text += "\nits server reports: " + stats.Fault
			}
			c.problem(kindDeviceFailed, "%s", text)
		}
	}
}

// unplaceable counts the segments with a shard for which the planner finds no device.
func (rp *Reporter) unplaceable() (n int) {
	rp.Planner.With(func(p *reconcile.Planner, _ time.Duration) {
		totals, _ := p.Progress()
		n = totals.Homeless
	})
	return n
}

// serverAdvice returns the next step for a server that is down. While segments are lost, it returns nothing and leaves
// the advice to the loss report, because a restored cell does not know everything that a server holds.
func serverAdvice(view *state.View, srv *state.Server, loss bool) string {
	switch {
	case loss:
		return ""
	case view.MayForget(srv) == nil:
		return fmt.Sprintf(" and holds no shards\nstart it again, or remove it: strake server rm %d --yes", srv.ID)
	case !slices.ContainsFunc(srv.Devices, func(id layout.DeviceID) bool { d, _ := view.Device(id); return d.Wish != state.WishRemoved }):
		return ", and its devices were replaced\nstart it with new, empty drives, or follow the rebuild of its shards: strake rebuild status"
	}
	return "\nstart it again, or follow the rebuild of its shards: strake rebuild status"
}

// deviceAdvice returns the next step for a device that is down or dead, unless the step for its server covers it.
func deviceAdvice(view *state.View, d *state.Device, loss bool) string {
	switch srv, _ := view.Server(d.Server); {
	case loss || !srv.Up:
		return ""
	case view.Empty(d.ID):
		return fmt.Sprintf(" and holds no shards\nretire it permanently: strake device replace %d --yes", d.ID)
	case d.Wish == state.WishRemoved:
		return ": it was replaced, and cannot return\nrestart its server with a new, empty drive in its place, or follow the rebuild of its shards: strake rebuild status"
	case d.State == state.DeviceDown && d.Wish == state.WishNone:
		return fmt.Sprintf("\ncheck the drive %s, and see when its shards will be rebuilt: strake rebuild status", d.Path)
	}
	return "\nfollow the rebuild of its shards: strake rebuild status"
}
