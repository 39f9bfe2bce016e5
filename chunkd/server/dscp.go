package server

import (
	"strake/internal/layout"
	"strake/proto/frame"
)

// SetDSCP sets the mark of a class's packets. Connections adopt it with their next request.
func (s *Server) SetDSCP(class layout.Class, dscp uint8) { s.dscp[class].Store(uint32(dscp)) }

// mark gives the connection the DSCP of a request's class, and has the reply tell the client,
// which then marks its direction. Hellos and pings belong to no class's traffic.
func (c *conn) mark(r *request) {
	if r.Kind != frame.Hello && r.Kind != frame.Ping {
		c.marker.Mark(uint8(c.srv.dscp[r.Class].Load()))
	}
	r.reply.DSCP = c.marker.DSCP()
}
