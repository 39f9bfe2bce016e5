package links

import (
	"fmt"
	"slices"
	"strings"

	"strake/meta/fleet/links/verdict"
	"strake/meta/state"
)

// maxNamedPaths bounds the paths that the problem names.
const maxNamedPaths = 6

// BlockedPaths describes the pairs of running servers between which probes keep failing, if there are any.
func (m *Monitor) BlockedPaths(view *state.View) (_ Problem, found bool) {
	m.mu.Lock()
	paths := m.judge.Blocked()
	m.mu.Unlock()
	isDown := func(n verdict.Node) bool { return n.Server != 0 && !m.cfg.Alive.Up(n.Server) }
	paths = slices.DeleteFunc(paths, func(p verdict.Path) bool { return isDown(p.From) || isDown(p.To) })
	if len(paths) == 0 {
		return Problem{}, false
	}
	var named []string
	for _, p := range paths[:min(len(paths), maxNamedPaths)] {
		named = append(named, describePath(view, p))
	}
	if more := len(paths) - len(named); more > 0 {
		named = append(named, fmt.Sprintf("and at least %d more", more))
	}
	return Problem{
		Text: "some servers run but cannot reach each other, so rebuilds, recoveries and file systems may stall: " + strings.Join(named, "; "),
		Hint: "open those ports between all servers in the firewall; also check the routes, the MTU, and each member of a bond",
	}, true
}

func describePath(view *state.View, p verdict.Path) string {
	target := "metadata server " + p.To.Member
	if srv, ok := view.Server(p.To.Server); ok {
		ports := srv.DataAddress + " and " + srv.ControlAddress
		switch p.Symptom {
		case verdict.NoData:
			ports = srv.DataAddress
		case verdict.NoControl:
			ports = srv.ControlAddress
		}
		target = fmt.Sprintf("%d at %s", srv.ID, ports)
	}
	if p.Symptom == verdict.NoLargePackets {
		target += " with large packets"
	}
	return fmt.Sprintf("chunk server %d cannot reach %s", p.From.Server, target)
}
