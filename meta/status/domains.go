package status

import (
	"cmp"
	"fmt"
	"maps"
	"net"
	"slices"
	"strings"

	"strake/internal/layout"
	"strake/meta/placement"
	"strake/meta/placement/topology"
	"strake/meta/state"
	"strake/proto/pb"
)

// checkDomains warns if data would not survive the loss of one of the named zones or racks, and says why. found may be nil.
func (rp *Reporter) checkDomains(view *state.View, sh *shape, found *survival, c *conditions) {
	for l := range topology.Host {
		if !sh.tree.Named(l) {
			continue
		}
		for _, tier := range layout.Tiers {
			for _, g := range geometries(view, tier) {
				if text := sh.shortage(l, tier, g); text != "" {
					c.warning(kindDomainLoss, "%v volumes%s would not survive the loss of one %v: %s", g, inTier(view, tier), l, text+regained(view, tier))
				}
			}
		}
		if found != nil {
			rp.checkCrowdedDomains(view, found, l, c)
		}
	}
}

// regained returns the end of a hint that names the servers which a tier has, but cannot count on.
func regained(view *state.View, tier layout.Tier) string {
	var dead, drained bool
	for d := range view.AllDevices() {
		dead = dead || d.Tier == tier && d.State == state.DeviceDead && placement.Away(view, &d)
		drained = drained || d.Tier == tier && d.State == state.DeviceDraining
	}
	switch {
	case dead:
		return "; the servers that are down count again once they are back"
	case drained:
		return "; drained servers count again after: strake server undrain ID"
	}
	return ""
}

func inTier(view *state.View, tier layout.Tier) string {
	if !view.Tiered() {
		return ""
	}
	return " in " + tierName(view, tier)
}

// room returns how many shards of a segment a tier can hold without some devices, with at most m in each domain of a level.
func (s *shape) room(l topology.Level, tier layout.Tier, m uint8, without ...layout.DeviceID) int {
	marks := make([]bool, len(s.devices))
	for i, d := range s.devices {
		marks[i] = d.Tier == tier && d.State != state.DeviceDraining && !slices.Contains(without, d.ID)
	}
	return s.tree.Room(topology.Spacing{Apart: topology.Server, Capped: l, Most: int(m)}, marks)
}

// shortage explains why the cell has too few domains or servers for a geometry to survive the loss of one
// domain at level l. It returns "" if there are enough.
func (s *shape) shortage(l topology.Level, tier layout.Tier, g layout.Geometry) string {
	m := int(g.M)
	room := s.room(l, tier, g.M)
	if room >= g.Shards() {
		return ""
	}
	text := fmt.Sprintf("a %v may have only %d of a segment's %d shards, and the %s can then take only %d\n%s\n%suse %s with at least %s each",
		l, m, g.Shards(), l.Counted(len(s.tree.Domains[l])), room, s.smallestDomains(l), s.suspectName(l), l.Counted((g.Shards()+m-1)/m), topology.Server.Counted(m))
	if room > m {
		text += fmt.Sprintf(", or a geometry of --k %d --m %d", room-m, m)
	}
	return text
}

// serversIn counts the servers in each domain of a level. A server counts if counts selects one of its devices.
func (s *shape) serversIn(l topology.Level, counts func(*placement.Device) bool) map[string]int {
	servers, seen := map[string]int{}, map[layout.ServerID]bool{}
	for _, d := range s.devices {
		if !seen[d.Server] && counts(&d) {
			seen[d.Server] = true
			servers[topology.Place{Server: d.Server, Path: d.Domain}.Domain(l).Path]++
		}
	}
	return servers
}

// suspectName begins a hint if a domain has only one server and another has several, as after a typing mistake.
func (s *shape) suspectName(l topology.Level) string {
	sizes := slices.Collect(maps.Values(s.serversIn(l, func(*placement.Device) bool { return true })))
	if slices.Min(sizes) > 1 || slices.Max(sizes) == 1 {
		return ""
	}
	return fmt.Sprintf("check the --domain of the server that is alone in its %v; if it is right, ", l)
}

// smallestDomains lists the domains of a level that have the fewest servers in service, so that a mistyped name stands out.
func (s *shape) smallestDomains(l topology.Level) string {
	servers := s.serversIn(l, func(d *placement.Device) bool { return d.State != state.DeviceDraining })
	paths := slices.SortedFunc(maps.Keys(servers), func(a, b string) int { return cmp.Or(servers[a]-servers[b], cmp.Compare(a, b)) })
	var parts []string
	for _, path := range paths[:min(len(paths), namedAtMost)] {
		if path == "" {
			parts = append(parts, fmt.Sprintf("no %v is named for %s", l, topology.Server.Counted(servers[path])))
		} else {
			parts = append(parts, fmt.Sprintf("%q has %s", path, topology.Server.Counted(servers[path])))
		}
	}
	return strings.Join(parts, ", ")
}

// checkCrowdedDomains reports the segments that have too many shards in one domain, although the cell has
// enough domains to spread them.
func (rp *Reporter) checkCrowdedDomains(view *state.View, found *survival, l topology.Level, c *conditions) {
	var segments int
	for key, n := range found.crowded {
		if key.level == l && found.shape.shortage(l, key.tier, key.geometry) == "" {
			segments += n
		}
	}
	if segments > 0 {
		c.warning(kindDomainLoss, "%s would not survive the loss of one %v, which has more of their shards than parity covers\n%s",
			layout.CountText(segments, "segment", "segments"), l, rp.movesText(view, l))
	}
}

// metadataCover says whether the metadata majority survives the loss of any one domain of a level: yes, no or unknown.
// Metadata servers name no domain, so each is assumed to be in the domain of the chunk servers on the same
// host.
func metadataCover(view *state.View, members []*pb.Member, l topology.Level) (covered, text string) {
	voters := slices.DeleteFunc(slices.Clone(members), func(m *pb.Member) bool { return !m.Voter })
	majority := len(voters)/2 + 1
	voters = slices.DeleteFunc(voters, func(m *pb.Member) bool { return !m.Reachable })
	if len(voters) <= majority {
		return "no", "the metadata service can lose none of its servers"
	}
	inDomain := map[topology.Place]int{}
	for _, m := range voters {
		domain, known := domainOfMember(view, m.Address, l)
		if !known {
			return "unknown", fmt.Sprintf("whether the metadata majority survives that is unknown, because the cell cannot tell the %v of %s", l, m.Address)
		}
		inDomain[domain]++
		if len(voters)-inDomain[domain] < majority {
			return "no", fmt.Sprintf("the metadata majority would not survive the loss of %v %s", l, domain.Path)
		}
	}
	return "yes", "the metadata majority survives the loss of any " + l.Counted(1)
}

func domainOfMember(view *state.View, address string, l topology.Level) (domain topology.Place, known bool) {
	if l == topology.Host {
		return topology.Place{Path: hostOf(address)}, true
	}
	for i, s := range serversBeside(view, address) {
		own := topology.Place{Server: s.ID, Path: s.Domain}.Domain(l)
		if own.Path == "" || i > 0 && own != domain {
			return topology.Place{}, false
		}
		domain, known = own, true
	}
	return domain, known
}

// serversBeside returns the chunk servers whose addresses have the same host as another address.
func serversBeside(view *state.View, address string) []state.Server {
	host := hostOf(address)
	return slices.DeleteFunc(slices.Clone(view.Servers()), func(s state.Server) bool {
		return hostOf(s.DataAddress) != host && hostOf(s.ControlAddress) != host
	})
}

func hostOf(address string) string {
	host, _, err := net.SplitHostPort(address)
	if err != nil {
		return address
	}
	return strings.ToLower(host)
}
