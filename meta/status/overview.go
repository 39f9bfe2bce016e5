package status

import (
	"strake/internal/layout"
	"strake/internal/space/fit"
	"strake/meta/placement"
	"strake/meta/state"
)

// overview is what the checks of a single volume need to know of all devices.
type overview struct {
	hosts     placement.Hosts
	shape     *shape
	tiers     [len(layout.Tiers)]tierOverview
	tiered    bool
	placement conditions // conditions that affect where new data of any volume goes
}

// tierOverview is the same for the devices of a tier.
type tierOverview struct {
	hosts         placement.Hosts
	servers, room int // number of servers, and how many of them can take a shard
	space         usage
	shared        bool     // space is less than the sum of the devices
	empty         fit.Cell // see emptied
	smallest      uint64
}

// overview returns a recent overview; see fleet.Summary.
func (rp *Reporter) overview(view *state.View) *overview {
	return rp.summary.Get(view, rp.Store.Runtime.Now(), func() *overview {
		cluster := placement.Of(view, rp.Alive.Present, rp.Alive.Usage)
		o := &overview{hosts: cluster.Hosts(), shape: shapeOf(cluster, rp.Links.FaultyServers()).awaiting(rp.awaitedDevices(view)), tiered: view.Tiered()}
		for _, tier := range layout.Tiers {
			t, own := &o.tiers[tier], cluster.In(tier)
			placer := placement.New(own)
			t.hosts, t.servers, t.room = own.Hosts(), placer.Servers(), placer.Room(layout.ForData)
			t.space, t.shared = rp.space(view, tier)
			t.empty, t.smallest = emptied(own)
		}
		rp.checkRejections(view, &o.placement)
		rp.checkRefusals(view, &o.placement)
		rp.checkFileSystems(view, &o.placement)
		return o
	})
}
