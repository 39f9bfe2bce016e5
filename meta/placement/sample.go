package placement

import (
	"cmp"
	"slices"
	"sort"

	"strake/internal/layout"
)

const (
	// sampleFrom is the minimum number of devices for which placement uses sampling.
	sampleFrom = 512
	// cappedSampleFrom is the minimum number of servers per shard for sampling when the shards per zone or
	// rack are capped. With fewer, the cap could leave the free space to too few servers, which only a full
	// search notices.
	cappedSampleFrom = 4
	// evenSample is how many devices are drawn for each shard, to find much emptier ones.
	// A new device thus gets several times its share of the writes, but not all.
	evenSample = 4
	// substituteTries bounds the devices that are drawn for one substitution, and
	// substituteSample the suitable ones that are compared.
	substituteTries  = 256
	substituteSample = 8
)

// liveKey names a level of failure domains in one tier.
type liveKey struct {
	level level
	tier  layout.Tier
}

// liveDomains are the domains that have a device which takes shards, however full it is.
type liveDomains struct {
	has   []bool // by domain
	count int
}

// liveAt returns the live domains of a level. They do not change as shards are placed.
func (p *Placer) liveAt(key liveKey) liveDomains {
	live, ok := p.live[key]
	if ok {
		return live
	}
	at := p.domains[key.level]
	live.has = make([]bool, at.count)
	for i := range p.c.Devices {
		if d := &p.c.Devices[i]; d.takes() && d.Tier == key.tier && !live.has[at.of[i]] {
			live.has[at.of[i]] = true
			live.count++
		}
	}
	p.live[key] = live
	return live
}

// samples reports whether the cluster is large enough for sampling.
func (p *Placer) samples() bool { return len(p.c.Devices) >= sampleFrom && !p.c.Single }

// sample chooses the devices of a segment of full width in distinct hosts, in a time that
// does not depend on the size of the cluster. It returns nil if it finds none.
func (p *Placer) sample(req *Request, rnd Source) []int {
	if !p.samples() || !req.Geometry.Valid() || req.ShardLength <= 0 {
		return nil
	}
	sep := p.separation(p.liveSpacing(spacingKey{geometry: req.Geometry, allTiers: true}))
	if sep.Apart > levelHost || sep.Most > 0 && p.Servers() < cappedSampleFrom*req.Geometry.Shards() {
		return nil
	}
	members := p.sampleAt(sep, req, rnd)
	if sep.Most > 0 && slices.ContainsFunc(members, func(i int) bool { return p.nearlyFull(i, req.ShardLength) }) {
		return nil
	}
	return members
}

// sampleAt is like Placer.pick, but draws the groups uniformly instead of by weight. It compares the sum of
// Device.room (the free fraction, scaled by idleness) over each group's members: if it compared only the
// fullest member, some of thousands of devices would stay far below the mean.
func (p *Placer) sampleAt(sep separation, req *Request, rnd Source) (best []int) {
	usable := func(i int) bool {
		d := &p.c.Devices[i]
		return req.allows(d, req.AvoidServers, true) && !d.isSlow()
	}
	sets, most := p.copysets(sep, req.Geometry.Shards(), req.Scatter), uint64(0)
	for range req.draws() {
		members := sets.repair(sets.groups[rnd.Uint64()%uint64(len(sets.groups))], sep, usable)
		if members == nil {
			return nil
		}
		var room uint64
		for _, i := range members {
			room += p.c.Devices[i].room(req.Purpose)
		}
		if p.prefers(req, members, best, room > most) {
			best, most = members, room
		}
	}
	least := p.minRoom(best, req)
	if least >= evenBelow {
		return best
	}
	candidates := append(make([]int, 0, (1+evenSample)*len(best)), best...)
	for range evenSample * len(best) {
		if i := p.draw(rnd); usable(i) {
			candidates = append(candidates, i)
		}
	}
	return p.even(sep, req, candidates, best, least)
}

func (p *Placer) draw(rnd Source) int { return int(rnd.Uint64() % uint64(len(p.c.Devices))) }

// sampleSubstitutes returns a few of the devices among which Substitute would choose, or nil.
func (p *Placer) sampleSubstitutes(req *Substitution, rnd Source) (fit []int) {
	if !p.samples() {
		return nil
	}
	others := p.positions(req.Others)
	l, ok := p.levelBeside(others, req)
	if !ok {
		return nil
	}
	sep := separation{p.liveSpacing(spacingKey{geometry: req.Geometry, tier: req.Tier}), p.domains[l], p.tree}
	isCapped := sep.Most > 0 && sep.Apart != sep.Capped
	for try := 0; try < substituteTries && len(fit) < substituteSample; try++ {
		i := p.draw(rnd)
		if len(req.Only) > 0 {
			i, ok = p.position(req.Only[rnd.Uint64()%uint64(len(req.Only))])
			if !ok {
				continue
			}
		}
		if isCapped && p.nearlyFull(i, req.Length) {
			continue
		}
		if d := &p.c.Devices[i]; sep.admits(others, i) && req.allows(d) && req.fits(d) && !d.isSlow() {
			fit = append(fit, i)
		}
	}
	return fit
}

// levelBeside returns the widest level, down to hosts, at which a segment's other shards are in distinct
// domains and another live domain is available.
func (p *Placer) levelBeside(others []int, req *Substitution) (level, bool) {
	for l := range levelHost + 1 {
		of, live := p.domains[l].of, p.liveAt(liveKey{level: l, tier: req.Tier})
		left, apart := live.count, true
		for n, i := range others {
			apart = apart && !sharesDomain(others[:n], i, of)
			if live.has[of[i]] {
				left--
			}
		}
		if apart && (left > 0 || req.Keep != 0) { // a move does not go on to a narrower level
			return l, true
		}
	}
	return 0, false
}

// position finds a device in the cluster, unless it is dead.
func (p *Placer) position(id layout.DeviceID) (int, bool) {
	return sort.Find(len(p.c.Devices), func(i int) int { return cmp.Compare(id, p.c.Devices[i].ID) })
}

// positions returns the distinct positions of devices, in ascending order.
func (p *Placer) positions(ids []layout.DeviceID) []int {
	list := make([]int, 0, len(ids))
	for _, id := range ids {
		if i, ok := p.position(id); ok {
			list = append(list, i)
		}
	}
	slices.Sort(list)
	return slices.Compact(list)
}
