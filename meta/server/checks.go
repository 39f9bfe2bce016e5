package server

import (
	"time"

	"strake/meta/state"
)

// checks lists the sources of conditions besides those of status.go. They run for every
// status and every scrape of the leader's metrics, so they must not call other servers.
func (s *Server) checks() []func(*state.View, *conditions) {
	return []func(*state.View, *conditions){
		s.checkVisitors,
	}
}

// checkVisitors reports rejected servers, and directories that a server runs without.
func (s *Server) checkVisitors(view *state.View, c *conditions) {
	for _, r := range s.visitors.rejections(time.Now()) {
		c.problem("server_rejected", "the chunk server at %s is being rejected: %s%s", r.address, r.why, nextLine(r.hint))
	}
	for _, srv := range view.Servers() {
		if !s.alive.up(srv.ID) {
			continue
		}
		for _, d := range s.visitors.unusedOf(srv.ID) {
			c.problem("device_unused", "chunk server %d at %s runs without %s: %s%s", srv.ID, srv.DataAddress, bounded(d.GetPath()), bounded(d.GetReason()), nextLine(bounded(d.GetHint())))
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
