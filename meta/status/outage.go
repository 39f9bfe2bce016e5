package status

import (
	"fmt"
	"slices"
	"strings"

	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/placement"
	"strake/meta/state"
	"strake/proto/pb"
)

// outage says whether the volumes of a tier can be overwritten while some servers are down.
// Sizes are in bytes with parity.
type outage struct {
	total    uint64            // size of the tier's devices, including those that are down
	live     uint64            // what its volumes store, without garbage
	limit    uint64            // the most live data with which overwrites continue
	stopped  []layout.Geometry // geometries that have too few servers left to take any write
	limited  bool              // some geometry is not stopped, so limit applies
	promised uint64            // promised space in addition to live; it lowers the limit
}

// outageOf evaluates an outage in a tier. whole has all of the tier's devices, and left those that remain up.
func (rp *Reporter) outageOf(view *state.View, tier layout.Tier, whole, left fit.Cell) (o outage) {
	for _, d := range whole.Devices {
		o.total += d.Total
	}
	left.Promised = rp.Space.Promised(view, tier)
	for _, load := range left.Promised {
		o.promised += load.Bytes
	}
	// Each geometry uses a fraction of the cell, which is its data divided by its limit. The overall limit
	// is reached when those fractions add up to one.
	var weights, taken float64
	for _, load := range rp.liveData(view, tier, whole) {
		o.live += load.Bytes
		if left.Servers() <= int(load.Geometry.M) {
			o.stopped = append(o.stopped, load.Geometry)
			continue
		}
		weight := float64(max(load.Bytes, 1))
		weights += weight
		taken += weight / float64(max(left.OverwriteLimit(load.Geometry), 1))
	}
	if taken > 0 {
		o.limit, o.limited = uint64(weights/taken), true
	}
	return o
}

// liveData returns the live data of a tier by geometry. Without volumes it returns the default geometry.
func (rp *Reporter) liveData(view *state.View, tier layout.Tier, cell fit.Cell) (list []fit.Load) {
	for _, id := range view.VolumeIDs() {
		v, _ := view.Volume(id)
		if v.Tier != tier || v.Removed && v.StoredBytes == 0 {
			continue
		}
		i := slices.IndexFunc(list, func(l fit.Load) bool { return l.Geometry == v.Geometry })
		if i < 0 {
			i = len(list)
			list = append(list, fit.Load{Geometry: v.Geometry})
		}
		list[i].Bytes += v.StoredBytes - min(v.StoredBytes, rp.Space.Garbage(&v))
	}
	if len(list) == 0 {
		return []fit.Load{{Geometry: layout.DefaultGeometry(cell.Servers())}}
	}
	return list
}

func (o outage) overLimit() bool { return o.limited && o.live > o.limit }

// promisedText returns the text to append to a limit, which names the promised space that lowers it.
func (o outage) promisedText() string {
	if o.promised == 0 {
		return ""
	}
	return " beside the " + layout.SizeText(o.promised) + " that are reserved and unused"
}

// text completes "with a server down, ".
func (o outage) text() string {
	var parts []string
	if o.overLimit() {
		parts = append(parts, fmt.Sprintf("overwrites continue up to %d %% full (%s of live data with parity%s; now %d %%)",
			percent(o.limit, o.total), layout.SizeText(o.limit), o.promisedText(), percent(o.live, o.total)))
	} else if o.limited { // A share of the raw size would look alarming on a shared disk or uneven drives.
		parts = append(parts, fmt.Sprintf("overwrites continue (for up to %s of live data with parity%s; now %s)",
			layout.SizeText(o.limit), o.promisedText(), layout.SizeText(o.live)))
	}
	for _, g := range o.stopped {
		parts = append(parts, fmt.Sprintf("writes to %v volumes wait for it", g))
	}
	return strings.Join(parts, "; ")
}

// allUp returns the cell's devices as if no server were down.
func (rp *Reporter) allUp(view *state.View) placement.Cluster {
	cluster := placement.Of(view, rp.Alive.Present, rp.Alive.Usage)
	for i := range cluster.Devices {
		cluster.Devices[i].Up = true
	}
	return cluster
}

// checkOutage adds to a status how full each tier may be for overwrites to continue with a server down. It
// warns of a tier that exceeds this limit.
func (rp *Reporter) checkOutage(view *state.View, r *pb.StatusReply, c *conditions) {
	cluster := rp.allUp(view)
	var texts []string
	for _, tier := range layout.Tiers {
		whole := rp.tierOf(view, cluster, tier)
		if cluster.Single || whole.Servers() < 2 {
			continue
		}
		o := rp.outageOf(view, tier, whole, whole.Without(whole.Largest()))
		if tier == layout.Hot {
			r.LiveBytes, r.OverwriteLimitBytes = o.live, o.limit
		}
		if view.Tiered() {
			texts = append(texts, fmt.Sprintf("%v tier: %s", tier, o.text()))
		} else {
			texts = append(texts, o.text())
		}
		if o.overLimit() {
			c.warning(kindOutageBlocksWrites, "%s is %d %% full, and with one server down overwrites continue only up to %d %%%s: writes may then wait until it returns\n"+
				"add a server, or delete data", tierName(view, tier), percent(o.live, o.total), percent(o.limit, o.total), o.promisedText())
		}
	}
	r.Overwrites = strings.Join(texts, "; ")
}

// tierName names a tier in a sentence. In a cell of hot devices, the hot tier is the cell.
func tierName(view *state.View, tier layout.Tier) string {
	if tier == layout.Hot && !view.Tiered() {
		return "the cell"
	}
	return "the " + tier.String() + " tier"
}
