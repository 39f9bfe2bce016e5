package server

import (
	"strake/internal/layout"
	"strake/proto/frame"
)

// SetDSCP sets the mark of a class's packets. Connections adopt it with their next request.
func (s *Server) SetDSCP(class layout.Class, dscp uint8) { s.dscp[class].Store(uint32(dscp)) }

// mark sets the connection's DSCP to that of the request's class. The reply carries the value, so that the
// client can mark its own packets. Hellos and pings belong to no class and leave the mark unchanged.
func (c *conn) mark(r *request) {
	if r.Kind != frame.Hello && r.Kind != frame.Ping {
		c.marker.Mark(uint8(c.srv.dscp[r.Class].Load()))
	}
	r.reply.DSCP = c.marker.DSCP()
}
