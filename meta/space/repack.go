package space

import (
	"slices"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/meta/state"
)

// healthyServers counts the servers of a tier that are up, have no faulty link, and have a device that is
// not slow. It stops counting at the maximum segment width. In a cell of one server it counts devices.
func (g *Governor) healthyServers(view *state.View, tier layout.Tier) int {
	servers, _ := view.FleetSize()
	var found []layout.ServerID
	for d := range view.AllDevices() {
		if d.Tier != tier || d.State != state.DeviceUp || servers > 1 && slices.Contains(found, d.Server) {
			continue
		}
		server, _ := view.Server(d.Server)
		if server.Up && g.alive.Present(d.Server) && (g.FaultyLink == nil || !g.FaultyLink(d.Server)) {
			found = append(found, d.Server)
		}
		if len(found) == layout.MaxShards {
			break
		}
	}
	return len(found)
}

// noteHealthy gives the core the result of healthyServers, and returns it.
func (g *Governor) noteHealthy(view *state.View, tier layout.Tier) int {
	servers := g.healthyServers(view, tier)
	g.mu.Lock()
	defer g.mu.Unlock()
	g.core.SawHealthy(g.now(), tier, servers)
	return servers
}

// Repackable reports whether a volume has narrow segments or many small ones, which its collector could repack now.
func (g *Governor) Repackable(view *state.View, v *state.Volume) bool {
	const unmerged = 2 * backpressure.SmallSegments
	if v.NarrowSegments == 0 && v.Segments <= unmerged {
		return false
	}
	g.mu.Lock()
	defer g.mu.Unlock()
	fullWidth, small := g.core.Repacking(g.now(), g.limits(view, v), view.Cell().ShardLength)
	return fullWidth && v.NarrowSegments > 0 || small > 0 && v.Segments > unmerged+backpressure.SegmentsFor(v.StoredBytes, v.Geometry, small)
}
