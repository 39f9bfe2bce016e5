package placement

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"strake/internal/layout"
	"strake/meta/placement/topology"
)

var fourPlusTwo = layout.Geometry{K: 4, M: 2}

// inRacks makes a cluster whose racks have the given numbers of servers.
func inRacks(devices int, servers ...int) Cluster {
	var domains []string
	for rack, n := range servers {
		for host := range n {
			domains = append(domains, fmt.Sprintf("z/r%d/h%d", rack, host))
		}
	}
	return cell(len(domains), devices, func(s int) string { return domains[s] })
}

// unevenCell draws zones, racks and hosts of different sizes. Some servers are down, and some cells are sampled.
func unevenCell(rnd *rand.Rand) Cluster {
	var domains []string
	for zone := range 1 + rnd.Intn(4) {
		for rack := range 1 + rnd.Intn(4) {
			for host := range 1 + rnd.Intn(4) {
				domains = append(domains, slices.Repeat([]string{fmt.Sprintf("z%d/r%d/h%d", zone, rack, host)}, 1+rnd.Intn(5)/4)...)
			}
		}
	}
	c := cell(len(domains), []int{1, 2, 3, 24}[rnd.Intn(4)], func(s int) string { return domains[s] })
	down := rnd.Uint64() & rnd.Uint64() & rnd.Uint64()
	for i := range c.Devices {
		c.Devices[i].Up = down>>(c.Devices[i].Server%64)&1 == 0
	}
	return c
}

// canSurvive reports whether the servers that are up can hold a segment with at most m shards in each domain of a level.
func canSurvive(p *Placer, l level, g layout.Geometry) bool {
	servers, counted, room := map[int]int{}, map[layout.ServerID]bool{}, 0
	for i, d := range p.c.Devices {
		if domain := p.tree.Of[l][i]; d.Up && !counted[d.Server] && servers[domain] < int(g.M) {
			counted[d.Server] = true
			servers[domain]++
			room++
		}
	}
	return room >= g.Shards()
}

func TestASegmentSurvivesEveryDomainThatTheShapeAllows(t *testing.T) {
	capped := 0
	for seed := range int64(400) {
		rnd := rand.New(rand.NewSource(seed))
		p, wanted := New(unevenCell(rnd)), layout.Geometry{K: uint8(1 + rnd.Intn(8)), M: uint8(1 + rnd.Intn(3))}
		ids, g, err := p.Place(Request{Geometry: wanted, ShardLength: 1 << 20}, rnd)
		if err != nil || p.c.Single {
			continue
		}
		if widest := min(int(wanted.K), p.Accepting(nil)-int(wanted.M)); int(g.K) != widest {
			t.Fatalf("seed %d: k is %d, although there are servers for %d", seed, g.K, widest)
		}
		check := func(what string, ids []layout.DeviceID) {
			for l := range levelServer + 1 {
				if most := p.tree.Most(l, p.positions(ids)); most > int(g.M) && canSurvive(p, l, g) {
					t.Fatalf("seed %d: %s of %v has %d shards in one %v", seed, what, g, most, l)
				}
			}
		}
		check("a new segment", ids)
		if s := p.liveSpacing(spacingKey{geometry: g}); s.Most > 0 && s.Apart != s.Capped {
			capped++
		}

		// The server of one shard fails, and the shard is rebuilt.
		c, lost := p.c, p.c.Devices[ids[0]-1].Server
		for i := range c.Devices {
			c.Devices[i].Up = c.Devices[i].Up && c.Devices[i].Server != lost
		}
		p = New(c)
		ids[0], err = p.Substitute(Substitution{Others: ids[1:], Geometry: g, Length: 1 << 20}, rnd)
		if err == nil {
			check("a rebuilt segment", ids)
		}
	}
	if capped < 40 {
		t.Errorf("only %d cells needed a cap", capped)
	}
}

func TestTheCapAddsAtMostAFifthOfCopysets(t *testing.T) {
	for _, racks := range [][]int{{3, 3, 3}, {6, 6, 6}, {12, 4, 2}, {5, 4, 3, 2}, {20, 10, 10}} {
		for _, devices := range []int{1, 8} {
			p := New(inRacks(devices, racks...))
			plain := p.copysets(p.separation(topology.Spacing{Apart: levelHost}), 6, 0)
			capped := p.copysets(p.separation(p.liveSpacing(spacingKey{geometry: fourPlusTwo})), 6, 0)
			used := map[int]bool{}
			for _, g := range capped.groups {
				for _, member := range g.members {
					used[member] = true
				}
			}
			if 5*len(capped.groups) > 6*len(plain.groups) || len(used) != len(p.c.Devices) {
				t.Errorf("racks %v with %d devices a server: %d groups instead of %d, which use %d of %d devices",
					racks, devices, len(capped.groups), len(plain.groups), len(used), len(p.c.Devices))
			}
		}
	}
}

func TestTheCapStrandsNoCapacity(t *testing.T) {
	const shard = 1 << 33
	fill := func(c Cluster) (segments, exposed int) {
		p, rnd := New(c), rand.New(rand.NewSource(1))
		for ; ; segments++ {
			ids, g, err := p.Place(Request{Geometry: fourPlusTwo, ShardLength: shard}, rnd)
			if err != nil || g != fourPlusTwo {
				return segments, exposed
			}
			if p.tree.Most(topology.Rack, p.positions(ids)) > 2 {
				exposed++
			}
		}
	}
	for _, racks := range [][]int{{3, 3, 3}, {3, 2, 2}, {5, 2, 2}, {8, 8, 2}, {4, 3, 3, 1}} {
		servers := 0
		for _, n := range racks {
			servers += n
		}
		got, exposed := fill(inRacks(2, racks...))
		want, _ := fill(inRacks(2, servers))
		if got < want-fourPlusTwo.Shards() { // The cap yields within one segment, which may cost a shard on each server.
			t.Errorf("racks %v hold %d segments of full width, and one rack of those servers %d", racks, got, want)
		}
		if even := slices.Min(racks) == slices.Max(racks); even && 50*exposed > got {
			t.Errorf("racks %v: %d of %d segments would not survive a rack", racks, exposed, got)
		}
	}
}

func TestALargeServerIsInEverySegmentWithoutBreakingTheCap(t *testing.T) {
	c, rnd := inRacks(1, 3, 3, 3), rand.New(rand.NewSource(1))
	c.Devices[0].Total *= 8
	p := New(c)
	for range 50 {
		ids, _, err := p.Place(Request{Geometry: fourPlusTwo, ShardLength: 1 << 20}, rnd)
		if err != nil || !slices.Contains(ids, 1) || p.tree.Most(topology.Rack, p.positions(ids)) > 2 {
			t.Fatalf("devices %v: %v", ids, err)
		}
	}
}

func TestASmallRackRaisesNoAlarmWhileTheCellHasMuchRoom(t *testing.T) {
	const shard = 1 << 33
	p, rnd := New(inRacks(2, 8, 8, 2)), rand.New(rand.NewSource(1))
	for range len(p.c.Devices) * (1 << 40 / shard) / 6 / 2 { // This fills half of the cell.
		if _, _, err := p.Place(Request{Geometry: fourPlusTwo, ShardLength: shard}, rnd); err != nil {
			t.Fatal(err)
		}
	}
	for _, d := range p.c.Devices {
		if layout.Warn(d.Total, d.Reserved) {
			t.Errorf("device %d in %s is %d %% full", d.ID, d.Domain, 100*d.Reserved/d.Total)
		}
	}
}

// Holds is an estimate, so it may err for a fill within a few percent of where placement first gives up the cap.
func TestHoldsPredictsWhenPlacementGivesUpTheCap(t *testing.T) {
	const shard, margin = 1 << 32, 0.06
	for _, racks := range [][]int{{3, 3, 3}, {2, 3, 3}, {3, 2, 2}, {5, 2, 2}, {8, 8, 2}, {4, 3, 3, 1}, {3, 3, 1}} {
		p, rnd := New(inRacks(1, racks...)), rand.New(rand.NewSource(1))
		var spaces []topology.Space
		var total, placed float64
		for _, d := range p.c.Devices {
			spaces, total = append(spaces, d.Space()), total+float64(d.Total)
		}
		for {
			ids, g, err := p.Place(Request{Geometry: fourPlusTwo, ShardLength: shard}, rnd)
			if err != nil || g != fourPlusTwo || p.tree.Most(topology.Rack, p.positions(ids)) > 2 {
				break
			}
			placed += 6 * shard
		}
		holds := func(bytes float64) bool { return p.tree.Holds(topology.Rack, fourPlusTwo, spaces, uint64(bytes)) }
		if placed > 0 && !holds(placed-margin*total) || holds(placed+margin*total) {
			t.Errorf("racks %v survive until they are %.0f %% full, which Holds does not predict", racks, 100*placed/total)
		}
	}
}
