package placement

import (
	"fmt"
	"math/rand"
	"slices"
	"testing"

	"strake/internal/layout"
	"strake/meta/state"
)

// racked makes a cluster of 600 devices on 50 hosts.
func racked(racks int) Cluster {
	return cell(50, 12, func(s int) string { return fmt.Sprintf("z/r%d/h%d", s%racks, s) })
}

// spoil makes some devices of a cluster full, slow or draining, and takes a rack down.
func spoil(c Cluster, racks int, rnd *rand.Rand) {
	down := rnd.Intn(2 * racks)
	for i := range c.Devices {
		d := &c.Devices[i]
		d.Up, d.Used = int(d.Server-1)%racks != down, uint64(rnd.Int63n(int64(d.Total)))
		if rnd.Intn(8) == 0 {
			d.State = state.DeviceState(rnd.Intn(4))
		}
	}
}

// widestApart returns the widest level at which devices are in distinct domains.
func widestApart(p *Placer, ids []layout.DeviceID) level {
	l := level(0)
	for l < levelServer && !p.apartAt(l, ids) {
		l++
	}
	return l
}

func TestASampleIsAsFarApartAsAFullSearch(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	for range 100 {
		racks := 4 + rnd.Intn(8)
		c, req := racked(racks), request(rnd)
		spoil(c, racks, rnd)
		p := New(c)
		members := p.sample(&req, rnd)
		if members == nil {
			t.Fatalf("no sample for %v in %d racks", req.Geometry, racks)
		}
		for _, i := range members {
			if d := &p.c.Devices[i]; !req.allows(d, req.AvoidServers, true) || d.isSlow() {
				t.Fatalf("the sample has %+v", d)
			}
		}
		searched, _, _ := p.choose(&req, p.usable(&req, req.AvoidServers, true), rnd)
		ids := p.reserveAndShuffle(members, &req, rnd)
		want := widestApart(p, p.reserveAndShuffle(searched, &req, rnd))
		if got := widestApart(p, ids); got > want {
			t.Fatalf("%v in %d racks: the sample is in distinct %v, a full search in distinct %v", req.Geometry, racks, got, want)
		}
		others := slices.Clone(ids[1:])
		id, err := p.Substitute(Substitution{Others: others, Length: req.ShardLength, AvoidDevices: ids[:1]}, rnd)
		if got := widestApart(p, append(others, id)); err != nil || id == ids[0] || got > want {
			t.Fatalf("device %d (%v) replaces the first of %v in distinct %v, want %v", id, err, ids, got, want)
		}
	}
}

func TestALargeCellFindsItsLastFreeDevices(t *testing.T) {
	c, rnd := racked(10), rand.New(rand.NewSource(1))
	for i := range c.Devices {
		if i%12 != 0 || i >= 4*12 {
			c.Devices[i].Used = c.Devices[i].Total
		}
	}
	p := New(c)
	ids, g, err := p.PlaceShorter(&Request{Geometry: layout.Geometry{K: 4, M: 2}, ShardLength: 64 << 20}, 0, rnd)
	if err != nil || g.K != 2 {
		t.Fatalf("%v on %v (%v), want 2+2 on the four devices with room", g, ids, err)
	}
	for range 20 {
		if id, err := p.Substitute(Substitution{Others: ids[1:], Length: 1 << 20}, rnd); id != ids[0] {
			t.Fatalf("device %d (%v), want %d", id, err, ids[0])
		}
	}
}

func TestANewServerInALargeCellGetsMoreButNotAllSegments(t *testing.T) {
	c, rnd := racked(50), rand.New(rand.NewSource(1))
	for i := range c.Devices[12:] {
		c.Devices[12+i].Used = c.Devices[i].Total / 10 * 7
	}
	const segments, evenShare = 1000, 1000 * 6 / 50
	p, onNew := New(c), 0
	for range segments {
		ids, _, err := p.Place(Request{Geometry: layout.Geometry{K: 4, M: 2}, ShardLength: 1 << 20}, rnd)
		if err != nil {
			t.Fatal(err)
		}
		if slices.Min(ids) <= 12 {
			onNew++
		}
	}
	if onNew < 2*evenShare || onNew > 6*evenShare {
		t.Errorf("%d of %d segments use the new server; an even share is %d", onNew, segments, evenShare)
	}
}

func TestARenewedPlacerChoosesLikeANewOne(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	var p *Placer
	for i := range 20 {
		racks := 6 + i/10
		c := racked(racks)
		spoil(c, racks, rnd)
		c.Devices = c.Devices[i/5:]
		p = p.Renew(c)
		req := Request{Geometry: layout.Geometry{K: 4, M: 2}, ShardLength: 1 << 20}
		got, _, _ := p.Place(req, rand.New(rand.NewSource(2)))
		if want, _, err := Place(c, req, rand.New(rand.NewSource(2))); err != nil || !slices.Equal(got, want) {
			t.Fatalf("cluster %d: %v, want %v (%v)", i, got, want, err)
		}
	}
}

func TestASubstituteComesFromTheListedDevices(t *testing.T) {
	rnd := rand.New(rand.NewSource(1))
	for _, c := range []Cluster{racked(10), clusterOf(40, 10)} { // sampled, and searched
		p := New(c)
		for range 50 {
			// Device 2 is on the other shard's server, and device 9999 does not exist.
			req := Substitution{Others: []layout.DeviceID{1}, Length: 4096, Only: []layout.DeviceID{9999, 70, 2, 30}}
			if got, err := p.Substitute(req, rnd); err != nil || got != 30 && got != 70 {
				t.Fatalf("of %d devices: got device %d, %v", len(c.Devices), got, err)
			}
			req.Only = []layout.DeviceID{9999}
			if got, err := p.Substitute(req, rnd); err == nil {
				t.Fatalf("of %d devices: got device %d, which is not listed", len(c.Devices), got)
			}
		}
	}
}
