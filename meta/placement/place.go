package placement

import (
	"cmp"
	"fmt"
	"slices"
	"strings"

	"strake/internal/errs"
	"strake/internal/layout"
	"strake/meta/placement/topology"
)

// Source supplies random numbers. *rand.Rand and *rand.PCG implement it.
type Source interface{ Uint64() uint64 }

// Request asks for one segment.
type Request struct {
	Geometry    layout.Geometry    // the desired geometry
	ShardLength layout.ShardOffset // bytes on each device
	// AvoidServers get no shard as long as enough others remain for m+1 shards, because a narrower
	// segment is better than one on a slow server. If too few remain, only the first half of the list
	// is avoided, then the first quarter, and so on. The most recent failures come first in the list,
	// because creating a shard on a hung server takes seconds.
	AvoidServers []layout.ServerID
	// AvoidDevices never get a shard, because creating one on them has failed.
	AvoidDevices []layout.DeviceID
	// Refused maps each device to a shard length that it refused for lack of space. It gets only shorter shards,
	// whatever its usage statistics say.
	Refused map[layout.DeviceID]layout.ShardOffset
	Purpose layout.Purpose // determines how much of the reserve may be used
	// Hopeful ignores the devices' reported free space. That may be one heartbeat old, and the chunk
	// servers know the current value.
	Hopeful bool
	Scatter int // minimum scatter width; 0 selects ScatterFor
	// Load counts, by device, the shards of the segments that will be in use together with this one.
	// Among the groups that are drawn, the least loaded one is preferred to the emptiest.
	Load map[layout.DeviceID]int
}

// Place chooses the k+m devices of one segment, indexed by shard, and its geometry. It creates a Placer
// for this one call.
func Place(c Cluster, req Request, rnd Source) ([]layout.DeviceID, layout.Geometry, error) {
	return New(c).Place(req, rnd)
}

// Placer places several segments in one cluster. It accounts for the segments that it has placed, so that a batch
// spreads out although the cluster's usage statistics do not change. It also caches the copysets.
type Placer struct {
	c        Cluster
	tree     *topology.Tree
	domains  map[level]domains
	sets     map[setsKey]copysets
	live     map[liveKey]liveDomains         // see liveAt
	spacings map[spacingKey]topology.Spacing // see liveSpacing
}

type setsKey struct {
	spacing    topology.Spacing
	n, scatter int
}

// New returns a Placer with its own copy of the devices.
func New(c Cluster) *Placer {
	c.Devices = slices.Clone(c.Devices)
	p := &Placer{c: c, tree: c.tree(), domains: map[level]domains{}, sets: map[setsKey]copysets{},
		live: map[liveKey]liveDomains{}, spacings: map[spacingKey]topology.Spacing{}}
	for _, l := range c.levels() {
		p.domains[l] = domainsAt(p.tree, l)
	}
	return p
}

// Renew returns a Placer that chooses as New(c) does. If c has the same devices in the same
// failure domains, it takes over the copysets, which are costly to build. p may be nil, and
// is not used afterwards.
func (p *Placer) Renew(c Cluster) *Placer {
	same := func(a, b Device) bool { return a.ID == b.ID && a.Server == b.Server && a.Domain == b.Domain }
	if p == nil || p.c.Single != c.Single || !slices.EqualFunc(p.c.Devices, c.Devices, same) {
		return New(c)
	}
	copy(p.c.Devices, c.Devices)
	clear(p.live)
	clear(p.spacings)
	return p
}

// Place chooses the devices of one segment. The error is Frozen, NoSpace or
// InvalidArgument.
func (p *Placer) Place(req Request, rnd Source) ([]layout.DeviceID, layout.Geometry, error) {
	if !req.Geometry.Valid() || req.ShardLength <= 0 {
		return nil, req.Geometry, errs.New(errs.InvalidArgument, "place segment", "geometry %v with shards of %d bytes", req.Geometry, req.ShardLength)
	}
	if members := p.sample(&req, rnd); members != nil {
		return p.reserveAndShuffle(members, &req, rnd), req.Geometry, nil
	}
	for _, avoid := range req.avoidance() {
		if usable := p.withoutSlow(&req, p.usable(&req, avoid, true)); usable != nil {
			if members, g, ok := p.choose(&req, p.withoutOverfull(&req, usable), rnd); ok {
				return p.reserveAndShuffle(members, &req, rnd), g, nil
			}
		}
	}
	return nil, req.Geometry, p.refuse(&req)
}

// PlaceShorter is like Place, but falls back to shorter shards when long ones do not fit. It halves the length
// repeatedly, down to the first segment's length and never below atLeast. This lets a cell fill up even when no
// device has room for one long shard. Shorter shards are better than fewer data shards, so it picks the widest
// geometry that any length allows, and then the longest shards for that geometry. It sets req.ShardLength.
func (p *Placer) PlaceShorter(req *Request, atLeast layout.ShardOffset, rnd Source) ([]layout.DeviceID, layout.Geometry, error) {
	if members := p.sample(req, rnd); members != nil {
		return p.reserveAndShuffle(members, req, rnd), req.Geometry, nil
	}
	least := max(atLeast, min(layout.ShardOffset(layout.FirstShardLength), req.ShardLength))
	least = (least + layout.BlockSize - 1) / layout.BlockSize * layout.BlockSize
	try, best := *req, *req
	width := -1
	for {
		if w := p.widest(&try); w > width {
			best, width = try, w
		}
		if width == int(req.Geometry.K) || try.ShardLength <= least {
			break
		}
		try.ShardLength = max(try.ShardLength/2/layout.BlockSize*layout.BlockSize, least)
	}
	*req = best
	return p.Place(best, rnd)
}

// Room returns the number of servers that have room for a shard of a first segment. In a cell of one
// server it counts devices.
func (p *Placer) Room(purpose layout.Purpose) int {
	levels := p.c.levels()
	usable := p.usable(&Request{ShardLength: layout.FirstShardLength, Purpose: purpose}, nil, true)
	return p.count(levels[len(levels)-1], usable)
}

// spareShare limits the segments that one volume may allocate in advance to an eighth of the cell's free space.
const spareShare = 8

// Spares reports whether a volume whose segments hold the given number of bytes may allocate more in advance. Without
// this limit, a fast writer in a small cell would reserve ten seconds of writes, which may be all the free space, and
// other writers would be refused.
func (p *Placer) Spares(held uint64) bool {
	var free uint64
	for i := range p.c.Devices {
		if d := &p.c.Devices[i]; d.takes() {
			free += d.free(layout.ForData)
			if held < free/spareShare {
				return true
			}
		}
	}
	return false
}

// Servers returns the number of servers, or the number of devices in a cell of one server.
func (p *Placer) Servers() int {
	levels := p.c.levels()
	return p.domains[levels[len(levels)-1]].count
}

// widest returns the number of data shards that a request could get, or 0 if it would be refused.
func (p *Placer) widest(req *Request) int {
	levels := p.c.levels()
	for _, avoid := range req.avoidance() {
		if usable := p.usable(req, avoid, true); usable != nil {
			if k := min(int(req.Geometry.K), p.count(levels[len(levels)-1], usable)-int(req.Geometry.M)); k >= 1 {
				return k
			}
		}
	}
	return 0
}

// avoidance returns the lists of servers to avoid, in the order in which to try them. Each is half as long as the one
// before, and the last is empty.
func (req *Request) avoidance() (lists [][]layout.ServerID) {
	n := len(req.AvoidServers)
	for ; n > 0; n /= 2 {
		lists = append(lists, req.AvoidServers[:n])
	}
	return append(lists, nil)
}

// usable marks the devices that may take a shard of this request, nil when
// there is none.
func (p *Placer) usable(req *Request, avoid []layout.ServerID, space bool) []bool {
	usable, any := make([]bool, len(p.c.Devices)), false
	for i := range p.c.Devices {
		usable[i] = req.allows(&p.c.Devices[i], avoid, space)
		any = any || usable[i]
	}
	if !any {
		return nil
	}
	return usable
}

// allows reports whether a device may take a shard of the request. If space is false, free space is not checked.
func (req *Request) allows(d *Device, avoid []layout.ServerID, space bool) bool {
	return d.takes() && !slices.Contains(req.AvoidDevices, d.ID) && !slices.Contains(avoid, d.Server) && !(space && req.tooLong(d))
}

// tooLong reports whether the request's shards do not fit on a device.
func (req *Request) tooLong(d *Device) bool {
	if refused, ok := req.Refused[d.ID]; ok && req.ShardLength >= refused {
		return true
	}
	return !req.Hopeful && d.free(req.Purpose) < uint64(req.ShardLength)
}

// withoutSlow removes the slow devices from the usable ones, if the segment can be placed without them.
func (p *Placer) withoutSlow(req *Request, usable []bool) []bool {
	return p.without(req, usable, func(i int) bool { return p.c.Devices[i].isSlow() })
}

// without removes the unwanted devices from the usable ones, unless that would narrow the segment or force its shards
// into closer failure domains.
func (p *Placer) without(req *Request, usable []bool, unwanted func(device int) bool) []bool {
	fit := slices.Clone(usable)
	for i := range fit {
		fit[i] = fit[i] && !unwanted(i)
	}
	for _, l := range p.c.levels() {
		if n := req.Geometry.Shards(); p.count(l, usable) >= n {
			if p.count(l, fit) >= n {
				return fit
			}
			return usable
		}
	}
	return usable // there are already too few for the full width
}

// choose looks for the widest segment first, and only then for its widest spacing.
func (p *Placer) choose(req *Request, usable []bool, rnd Source) ([]int, layout.Geometry, bool) {
	for g := req.Geometry; g.K >= 1; g.K-- {
		if s, ok := p.spacingFor(g, usable); ok {
			members := p.pick(p.separation(s), g.Shards(), req, usable, rnd)
			return p.spread(members, int(g.M), usable), g, true
		}
	}
	return nil, req.Geometry, false
}

// count returns how many domains of a level have a usable device.
func (p *Placer) count(l level, usable []bool) (n int) {
	at := p.domains[l]
	seen := make([]bool, at.count)
	for i, ok := range usable {
		if ok && !seen[at.of[i]] {
			seen[at.of[i]] = true
			n++
		}
	}
	return n
}

// draws is how many groups are drawn for a segment. The emptiest one gets it. With a single draw, random variation
// would fill the devices unevenly.
const draws = 4

// pick draws a few groups and returns the one whose fullest member is the emptiest. Unusable members are first
// replaced by their neighbours. A group is drawn with a probability proportional to its lowest member weight. The
// usable devices must allow the spacing.
func (p *Placer) pick(sep separation, n int, req *Request, usable []bool, rnd Source) (best []int) {
	sets := p.copysets(sep, n, req.Scatter)
	whole := make([][]int, 0, len(sets.groups))
	sums := make([]uint64, 0, len(sets.groups))
	var sum uint64
	for _, g := range sets.groups {
		members := p.repairByLoad(g.members, sep, req, usable)
		if members == nil {
			members = sets.repair(g, sep, func(i int) bool { return usable[i] })
		}
		sum += p.least(members, func(d *Device) uint64 { return d.weight(req.Purpose) })
		whole, sums = append(whole, members), append(sums, sum)
	}
	most := uint64(0)
	for range req.draws() {
		i, _ := slices.BinarySearch(sums, rnd.Uint64()%sum+1)
		if room := p.minRoom(whole[i], req); p.prefers(req, whole[i], best, room > most) {
			best, most = whole[i], room
		}
	}
	if most < evenBelow {
		var candidates []int
		for i, ok := range usable {
			if ok {
				candidates = append(candidates, i)
			}
		}
		best = p.even(sep, req, candidates, best, most)
		if sep.Most == 0 { // Without a cap, the emptiest devices are those of the largest servers.
			return best
		}
	}
	return p.withLargest(sep, req, usable, best)
}

const (
	// evenBelow is the value of Device.room below which placement fills the devices evenly. Once too few devices have
	// room for a segment, the free space on the others is unusable.
	evenBelow = 1_000_000_000 / 2
	// uneven is the minimum difference in room for which placement then ignores the copysets.
	uneven = 1_000_000_000 / 100
)

// even returns the emptiest candidates that satisfy the spacing, if any candidate has much more room than the group's
// fullest member. Otherwise it returns the group. It reorders the candidates, which include the group.
func (p *Placer) even(sep separation, req *Request, candidates, group []int, least uint64) []int {
	room := func(i int) uint64 { return p.c.Devices[i].room(req.Purpose) }
	if !slices.ContainsFunc(candidates, func(i int) bool { return room(i) > least+max(uneven, least/4) }) {
		return group
	}
	slices.SortStableFunc(candidates, func(a, b int) int { return cmp.Compare(room(b), room(a)) })
	members, _ := sep.take(nil, candidates, len(group))
	return members
}

func (p *Placer) minRoom(members []int, req *Request) uint64 {
	return p.least(members, func(d *Device) uint64 { return d.room(req.Purpose) })
}

// least returns the minimum of figure over a group's members.
func (p *Placer) least(members []int, figure func(*Device) uint64) uint64 {
	least := ^uint64(0)
	for _, m := range members {
		least = min(least, figure(&p.c.Devices[m]))
	}
	return least
}

func (p *Placer) copysets(sep separation, n, scatter int) copysets {
	scatter = cmp.Or(scatter, ScatterFor(len(p.c.Devices)))
	key := setsKey{sep.Spacing, n, scatter}
	sets, ok := p.sets[key]
	if !ok {
		sets = buildCopysets(&p.c, sep, n, scatter)
		p.sets[key] = sets
	}
	return sets
}

// reserveAndShuffle accounts for the segment's space and returns its devices in random order, so that parity
// spreads over the members.
func (p *Placer) reserveAndShuffle(members []int, req *Request, rnd Source) []layout.DeviceID {
	out := make([]layout.DeviceID, len(members))
	for i, m := range members {
		p.c.Devices[m].Reserved += uint64(req.ShardLength)
		out[i] = p.c.Devices[m].ID
	}
	for i := len(out) - 1; i > 0; i-- {
		j := rnd.Uint64() % uint64(i+1)
		out[i], out[j] = out[j], out[i]
	}
	return out
}

// refuse returns an error that says whether servers or space are missing, and on which devices.
func (p *Placer) refuse(req *Request) error {
	op, need := "place segment", int(req.Geometry.M)+1
	levels := p.c.levels()
	last := levels[len(levels)-1]
	healthy := p.usable(req, nil, false)
	if n := p.count(last, healthy); n < need {
		return errs.New(errs.Frozen, op, "%s can take shards, %d are needed for m=%d (%s)", counted(last, n), need, req.Geometry.M, p.unfit()).
			WithHint("bring servers back or add some; writes then resume automatically")
	}
	var full []string
	for i, ok := range healthy {
		if d := &p.c.Devices[i]; ok && req.tooLong(d) {
			full = append(full, fmt.Sprintf("device %d on server %d has %s", d.ID, d.Server, layout.SizeText(d.free(req.Purpose))))
		}
	}
	return errs.New(errs.NoSpace, op, "no room for shards of %s on %s: %s", layout.SizeText(uint64(req.ShardLength)), counted(last, need), shorten(full)).
		WithHint("delete data, or add devices")
}

// unfit names the devices that can't take shards.
func (p *Placer) unfit() string {
	var names []string
	for i := range p.c.Devices {
		switch d := &p.c.Devices[i]; {
		case !d.Up:
			names = append(names, fmt.Sprintf("server %d is down", d.Server))
		case !d.takes():
			names = append(names, fmt.Sprintf("device %d is %v", d.ID, d.State))
		}
	}
	if len(names) == 0 {
		return "no more are registered"
	}
	return shorten(slices.Compact(names))
}

func shorten(names []string) string {
	const most = 4
	if more := len(names) - most; more > 0 {
		return fmt.Sprintf("%s and %d more", strings.Join(names[:most], ", "), more)
	}
	return strings.Join(names, ", ")
}
