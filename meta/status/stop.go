package status

import (
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/fleet"
	"strake/meta/fleet/readiness"
	"strake/meta/placement"
	"strake/meta/replica"
	"strake/meta/state"
)

// namedAtMost bounds the servers or domains that one message lists.
const namedAtMost = 6

// MayStop refuses servers whose absence would make data unreadable. Servers that are in maintenance, about to stop,
// or behind a faulty link count as absent too, and so do devices that are not ready. Unless atRisk is set, it also refuses if data would have no redundancy.
// Open segments count too.
func (rp *Reporter) MayStop(view *state.View, servers []layout.ServerID, atRisk bool) error {
	var own []layout.DeviceID
	for _, id := range servers {
		server, _ := view.Server(id)
		own = append(own, server.Devices...)
	}
	away, others := slices.Clone(own), ""
	for id := range fleet.MaintenanceWindows(view, rp.Store.Runtime.Now()) {
		if other, _ := view.Server(id); !slices.Contains(servers, id) {
			away, others = append(away, other.Devices...), "end the maintenance of the others, "
		}
	}
	unreliable := slices.Concat(rp.Leaving(), rp.Links.FaultyServers())
	var absent []uint64
	for _, other := range view.Servers() {
		if slices.Contains(servers, other.ID) || len(view.DevicesInService(&other)) == 0 {
			continue
		}
		if slices.Contains(unreliable, other.ID) || !other.Up || !rp.Alive.Up(other.ID) {
			away, absent = append(away, other.Devices...), append(absent, uint64(other.ID))
		}
	}
	var awaited []readiness.Wait
	for _, w := range rp.awaitedDevices(view) {
		if !slices.Contains(own, w.Device) {
			away, awaited = append(away, w.Device), append(awaited, w)
		}
	}
	bringBack := "bring back what is down"
	if len(absent) > 0 {
		bringBack += fmt.Sprintf(" or cut off (chunk servers %v)", strings.Trim(fmt.Sprint(absent[:min(len(absent), namedAtMost)]), "[]"))
	}
	beyond := func(spare int) []string {
		return volumesOn(view, own, func(seg *state.Segment) bool {
			_, missing := rp.missing(view, seg, away)
			return missing > int(seg.Geometry.M)-spare
		})
	}
	while, hint := "while the server is down", others+bringBack+", or wait for the rebuild (strake rebuild status)"
	if len(servers) > 1 {
		while, hint = "while those servers are down", "stop fewer at once, "+hint
	}
	while += waitText(awaited)
	if len(awaited) > 0 {
		hint = "ask again, and if that server stays unready, see why with `strake status`; otherwise " + hint
	}
	if list := beyond(0); len(list) > 0 {
		return errs.New(errs.Conflict, "", "%s would be unreadable %s", names(view, list), while).WithHint("%s", hint)
	}
	if list := beyond(1); len(list) > 0 && !atRisk {
		hint += "; or "
		singleParity := func(seg *state.Segment) bool { return seg.Geometry.M == 1 }
		if others == "" && len(volumesOn(view, own, singleParity)) > 0 {
			hint = "give volumes with one parity shard another with `strake volume set --k K --m 2`, "
		}
		return errs.New(errs.Conflict, "", "%s would have no redundancy %s", names(view, list), while).
			WithHint("%sdrain the server, or accept the risk with --at-risk", hint)
	}
	return nil
}

// MayStopMachines refuses chunk servers whose machines run metadata servers that the majority needs. If the majority
// runs on one machine, it warns instead, because that machine could otherwise never be restarted.
func MayStopMachines(view *state.View, servers []layout.ServerID, members []replica.Member) (warnings []string, _ error) {
	var voters, reachable, stopped, stoppedAndReachable int
	stoppedHosts := map[string]bool{}
	for _, m := range members {
		if !m.Voter {
			continue
		}
		neighbors := serversBeside(view, m.Address)
		stays := len(neighbors) == 0 || slices.ContainsFunc(neighbors, func(s state.Server) bool { return !slices.Contains(servers, s.ID) })
		voters++
		reachable += count(m.Reachable)
		stopped += count(!stays)
		stoppedAndReachable += count(!stays && m.Reachable)
		if !stays {
			stoppedHosts[hostOf(m.Address)] = true
		}
	}
	switch majority := voters/2 + 1; {
	case voters-stopped < majority && len(stoppedHosts) > 1:
		return nil, errs.New(errs.Conflict, "", "a majority of the metadata servers runs on those machines").
			WithHint("stop fewer at once; to stop only chunk servers, give their IDs")
	case voters-stopped < majority:
		return []string{"the metadata service stops if those machines do, because a majority of its servers runs there\nrestart only the chunk servers, or add metadata servers elsewhere"}, nil
	case reachable-stoppedAndReachable < majority:
		return nil, errs.New(errs.Conflict, "", "the metadata servers would have no majority without those machines").
			WithHint("bring back the metadata servers that are unreachable; to stop only chunk servers, give their IDs")
	}
	return nil, nil
}

func count(yes bool) int {
	if yes {
		return 1
	}
	return 0
}

// StopWarnings says which writes may wait while some servers are stopped, in addition to those that are
// already down or in maintenance.
func (rp *Reporter) StopWarnings(view *state.View, servers []layout.ServerID) (list []string) {
	away := slices.Clone(servers)
	for id := range fleet.MaintenanceWindows(view, rp.Store.Runtime.Now()) {
		away = append(away, id)
	}
	cluster, now := rp.allUp(view), placement.Of(view, rp.Alive.Present, rp.Alive.Usage)
	for _, tier := range layout.Tiers {
		whole := rp.tierOf(view, cluster, tier)
		inTier := slices.ContainsFunc(whole.Devices, func(d fit.Device) bool { return slices.Contains(servers, d.Server) })
		if !inTier || len(geometries(view, tier)) == 0 {
			continue
		}
		left := rp.tierOf(view, now, tier).Without(away...)
		o := rp.outageOf(view, tier, whole, left)
		for _, g := range o.stopped {
			list = append(list, fmt.Sprintf("writes to %v volumes will wait until the server returns: they need %d servers\nadd a server first", g, g.M+1))
		}
		if o.overLimit() {
			list = append(list, fmt.Sprintf("writes may run out of space and wait until the server returns: %s is %d %% full, and without the server overwrites continue only up to %d %%%s\n"+
				"keep the maintenance short, pause the writers, or add a server first", tierName(view, tier), percent(o.live, o.total), percent(o.limit, o.total), o.promisedText()))
		} else if len(o.stopped) == 0 && !rp.Space.Tier(view, tier).Without(away...).Fits() {
			list = append(list, "volumes with reserved space may wait for room until the server returns\nkeep the maintenance short, or add a server first")
		}
	}
	return list
}
