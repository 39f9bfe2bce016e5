package status

import (
	"fmt"

	"strake/internal/layout"
	"strake/meta/state"
)

// checkConnections warns of the chunk servers that have recently refused connections because of their
// connection limit.
func (rp *Reporter) checkConnections(view *state.View, c *conditions) {
	var first string
	var servers, refused int
	for _, srv := range view.Servers() {
		t := rp.transport(&srv)
		if t.GetRefusedConnections() == 0 {
			continue
		}
		if servers == 0 {
			first = fmt.Sprintf("chunk server %d takes at most %d", srv.ID, t.ConnectionLimit)
		}
		servers++
		refused += int(t.RefusedConnections)
	}
	if servers > 0 {
		c.warning(kindConnectionLimit, "%s had too many connections, and refused %d of the class and tenant with the most; %s\n"+
			"let the programs of a node share an agent, or raise the chunk servers' open-file limit and --memory",
			layout.CountText(servers, "chunk server", "chunk servers"), refused, first)
	}
}
