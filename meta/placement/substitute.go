package placement

import (
	"slices"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/internal/space/backpressure"
)

// Substitution asks for a device for one shard of an existing segment.
type Substitution struct {
	Others []layout.DeviceID  // where the segment's other shards are
	Length layout.ShardOffset // bytes that the shard may take
	// Geometry is the segment's. If it is set, a zone or rack that has m of the other shards is the last choice.
	Geometry layout.Geometry
	// AvoidServers and AvoidDevices never get the shard.
	AvoidServers []layout.ServerID
	AvoidDevices []layout.DeviceID
	// Only, unless it is empty, lists the devices that may get it.
	Only []layout.DeviceID
	// Tier restricts the choice to the devices of this tier.
	Tier layout.Tier
	// KeepReserve refuses a device on which the shard would take space that is kept for rebuilds.
	KeepReserve bool
	// KeepPermille refuses a device of which the shard would leave fewer thousandths free.
	KeepPermille uint64
	// Keep is the shard's current device if the shard is only being moved, and 0 if it is lost. A move keeps the
	// shards in distinct domains of the widest level at which they are now.
	Keep layout.DeviceID
	// Load returns how much work a server already has. Of several devices, the one on the least loaded server gets
	// the shard. If Load is nil, all servers count as equal.
	Load func(layout.ServerID) int
}

// Substitute chooses a device that keeps the segment's shards in distinct failure domains. It uses the widest level
// at which the other shards are distinct and a device is available. A rebuild may use half of the reserve. A slow
// device gets the shard only if no other can. The error is Frozen or NoSpace.
func (p *Placer) Substitute(req Substitution, rnd Source) (layout.DeviceID, error) {
	req.AvoidDevices = slices.Sorted(slices.Values(req.AvoidDevices)) // it may name most of the cell
	if fit := p.sampleSubstitutes(&req, rnd); fit != nil {
		return p.reserve(p.lightest(fit, &req, rnd), &req), nil
	}
	var usable []int
	full, only := 0, p.positions(req.Only)
	for i := range p.c.Devices {
		if len(req.Only) > 0 {
			if len(only) == 0 || only[0] != i {
				continue
			}
			only = only[1:]
		}
		switch d := &p.c.Devices[i]; {
		case !req.allows(d):
		case !req.fits(d):
			full++
		default:
			usable = append(usable, i)
		}
	}
	usable = p.belowCap(usable, &req)
	for _, l := range p.c.levels() {
		if fit := p.preferred(p.leastCrowded(p.apart(l, usable, req.Others), req.Others)); len(fit) > 0 {
			return p.reserve(p.lightest(fit, &req, rnd), &req), nil
		}
		if req.Keep != 0 && p.apartAt(l, append(slices.Clone(req.Others), req.Keep)) {
			break // a narrower level would bring shards nearer to each other
		}
	}
	if full > 0 {
		return 0, errs.New(errs.NoSpace, "place shard", "no room for %s on %s", layout.SizeText(uint64(req.Length)), layout.CountText(full, "device", "devices")).WithHint("delete data, or add devices")
	}
	return 0, errs.New(errs.Frozen, "place shard", "no device is available in a separate failure domain (%s)", p.unfit()).
		WithHint("bring servers back or add some")
}

// belowCap keeps the candidates that let the segment survive the loss of a zone, or else of a rack.
// It keeps all candidates if only slow or overfull ones qualify, or if no segment can survive such a loss
// with the cluster's zones and racks.
func (p *Placer) belowCap(candidates []int, req *Substitution) []int {
	spacing, others := p.liveSpacing(spacingKey{geometry: req.Geometry, tier: req.Tier}), p.positions(req.Others)
	if spacing.Most == 0 {
		return candidates
	}
	overfull := p.overfull(req.Length, func(d *Device) bool { return d.takes() && d.Tier == req.Tier })
	for l := spacing.Capped; l < levelHost; l++ {
		below := slices.DeleteFunc(slices.Clone(candidates), func(i int) bool {
			return p.c.Devices[i].isSlow() || overfull[i] && spacing.Apart != spacing.Capped || p.tree.Sharing(l, others, i) >= spacing.Most
		})
		if len(below) > 0 {
			return below
		}
	}
	return candidates
}

// allows reports whether a device may get the shard if it has room. AvoidDevices must be sorted.
func (req *Substitution) allows(d *Device) bool {
	_, avoided := slices.BinarySearch(req.AvoidDevices, d.ID)
	return !avoided && d.takes() && d.Tier == req.Tier && !slices.Contains(req.AvoidServers, d.Server) && !slices.Contains(req.Others, d.ID)
}

// fits reports whether a device has room for the shard.
func (req *Substitution) fits(d *Device) bool {
	if d.Free() < uint64(req.Length)+d.Total/1000*req.KeepPermille {
		return false
	}
	if req.KeepReserve {
		return d.free(layout.ForData) >= uint64(req.Length)
	}
	forIndexes := backpressure.RebuildFloor.Bytes(d.Total) - backpressure.IndexFloor.Bytes(d.Total)
	return d.free(layout.ForUpkeep) >= uint64(req.Length)+forIndexes
}

// reserve accounts for the shard's space on a device.
func (p *Placer) reserve(i int, req *Substitution) layout.DeviceID {
	p.c.Devices[i].Reserved += uint64(req.Length)
	return p.c.Devices[i].ID
}

// preferred omits the slow devices, unless all are slow.
func (p *Placer) preferred(fit []int) []int {
	isSlow := func(i int) bool { return p.c.Devices[i].isSlow() }
	if withoutSlow := slices.DeleteFunc(slices.Clone(fit), isSlow); len(withoutSlow) > 0 {
		return withoutSlow
	}
	return fit
}

// apart returns the usable devices whose domain at a level holds none of the others. It returns nil if two of the
// others already share a domain at that level.
func (p *Placer) apart(l level, usable []int, others []layout.DeviceID) (fit []int) {
	at := p.domains[l]
	taken := make(map[int]bool, len(others))
	for _, i := range p.positions(others) {
		if taken[at.of[i]] {
			return nil
		}
		taken[at.of[i]] = true
	}
	for _, i := range usable {
		if !taken[at.of[i]] {
			fit = append(fit, i)
		}
	}
	return fit
}

// apartAt reports whether devices are in distinct domains of a level.
func (p *Placer) apartAt(l level, ids []layout.DeviceID) bool {
	taken := make(map[int]bool, len(ids))
	for _, i := range p.positions(ids) {
		if taken[p.domains[l].of[i]] {
			return false
		}
		taken[p.domains[l].of[i]] = true
	}
	return true
}

// lightest draws a few devices with a chance in proportion to their weight, and
// takes the one with the least load, then the most room.
func (p *Placer) lightest(fit []int, req *Substitution, rnd Source) (best int) {
	var sum uint64
	sums := make([]uint64, len(fit))
	for n, i := range fit {
		sum += p.c.Devices[i].weight(layout.ForUpkeep)
		sums[n] = sum
	}
	load := func(i int) int {
		if req.Load == nil {
			return 0
		}
		return req.Load(p.c.Devices[i].Server)
	}
	best = -1
	for range draws {
		n, _ := slices.BinarySearch(sums, rnd.Uint64()%sum+1)
		i := fit[n]
		if best < 0 || load(i) < load(best) || load(i) == load(best) && p.c.Devices[i].room(layout.ForUpkeep) > p.c.Devices[best].room(layout.ForUpkeep) {
			best = i
		}
	}
	return best
}
