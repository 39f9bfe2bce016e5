package server

import (
	"time"

	"strake/internal/layout"
	"strake/meta/state"
)

// checks lists the sources of conditions besides those of status.go. They run for every
// status and every scrape of the leader's metrics, so they must not call other servers.
func (s *Server) checks() []func(*state.View, *conditions) {
	return []func(*state.View, *conditions){
		s.checkParity,
		s.checkVisitors,
		s.checkRefusals,
		s.checkBlocked,
		s.checkHosts,
		s.checkFileSystems,
		s.checkCrowded,
	}
}

// checkPlacement collects the conditions that affect where new data of any volume goes.
func (s *Server) checkPlacement(view *state.View, c *conditions) {
	s.checkVisitors(view, c)
	s.checkRefusals(view, c)
	s.checkFileSystems(view, c)
}

// warningsFor lists what the creator of a volume should know.
func (s *Server) warningsFor(id layout.VolumeID) []string {
	view, c := s.machine.View(), &conditions{}
	if v, ok := view.Volume(id); ok {
		s.checkHostsOf(view, &v, c)
		s.checkRoom(view, []layout.Geometry{v.Geometry}, c)
	}
	s.checkPlacement(view, c)
	return sentences(append(c.problems, c.warnings...))
}

// checkVisitors reports rejected servers, and directories that a server runs without.
func (s *Server) checkVisitors(view *state.View, c *conditions) {
	for _, r := range s.visitors.rejections(time.Now()) {
		c.problem(kindServerRejected, "the chunk server at %s is being rejected: %s%s", r.address, r.why, nextLine(r.hint))
	}
	for _, srv := range view.Servers() {
		if !s.alive.up(srv.ID) {
			continue
		}
		for _, d := range s.visitors.unusedOf(srv.ID) {
			c.problem(kindDeviceUnused, "chunk server %d at %s runs without %s: %s%s", srv.ID, srv.DataAddress, bounded(d.GetPath()), bounded(d.GetReason()), nextLine(bounded(d.GetHint())))
		}
	}
}

// nextLine puts a hint, if there is one, on a line of its own.
func nextLine(hint string) string {
	if hint == "" {
		return ""
	}
	return "\n" + hint
}
