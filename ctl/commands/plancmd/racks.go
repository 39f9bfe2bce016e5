package plancmd

import (
	"fmt"
	"slices"

	"strake/internal/layout"
	"strake/meta/placement/topology"
)

// addRacks adds the failures that the cell tolerates if its servers are spread evenly over the given number
// of racks.
func (r *report) addRacks(racks int) {
	g, places := r.cell.Geometry, make([]topology.Place, r.cell.Servers)
	for i := range places {
		places[i] = topology.Place{Server: layout.ServerID(i + 1), Path: fmt.Sprintf("zone/rack%d/host%d", i%racks, i)}
	}
	tree := topology.New(places)
	spacing, capped := tree.Widest(g, slices.Repeat([]bool{true}, len(places)))
	switch {
	case capped:
	case racks >= g.Shards(): // Each server has its own rack.
		spacing.Apart = topology.Rack
	default:
		spacing.Apart = topology.Host
	}
	m := int(g.M)
	tolerance := spacing.Tolerance(m)
	r.CanLose, r.CanLoseText = tree.ByName(tolerance), tree.Describe(tolerance)
	if racks > 1 && tolerance[topology.Rack] == 0 {
		r.Warnings = append(r.Warnings, fmt.Sprintf("data would not survive the loss of one rack: at %v, that takes %s with at least %s each",
			g, topology.Rack.Counted((g.Shards()+m-1)/m), topology.Server.Counted(m)))
	}
}
