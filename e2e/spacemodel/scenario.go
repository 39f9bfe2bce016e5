package main

import (
	"math/rand/v2"
	"time"

	"strake/internal/layout"
	"strake/internal/space/fit"
)

// deviceBytes is the smallest device on which backpressure.LongestShard is the same fraction of the device
// as on any larger one.
const deviceBytes = 128 << 20

// scenario is all that is chosen at random, apart from the addresses of writes.
type scenario struct {
	seed     uint64
	geometry layout.Geometry
	devices  []int64 // the size of each server's only device
	volumes  []volumeSpec
	percent  int64 // the largest share of the cell that the volumes and their snapshots take
	quota    bool  // the first volume has a tenant of its own, with a quota that it fills
	wide     bool  // the cell is large enough for writers to widen, and they do
	events   []event
}

type volumeSpec struct {
	blocks    int
	perStep   int  // blocks that the application tries to write in one step
	snapshots bool // it has up to one at a time
}

type eventKind uint8

const (
	kill     eventKind = iota // connections to the server break at once
	stall                     // its requests time out
	lose                      // it never returns, and is marked lost
	snapshot                  // a volume has a snapshot
)

// event is a fault or a snapshot. It begins at a set time, and is undone later.
type event struct {
	kind      eventKind
	of        int // a server or a volume
	at, lasts time.Duration
}

// fitsPercent is the usage up to which no write may fail. The manual says to plan for it.
const fitsPercent = 85

func (s *scenario) fits() bool { return s.percent <= fitsPercent }

// firstWideSeed is the first of the seeds with wide writers. Their cells are larger, and take longer to check.
const firstWideSeed = 1_000_000

// firstCrowdSeed is the first of the seeds with so many wide writers that their open segments could take
// the whole cell.
const (
	firstCrowdSeed = 2_000_000
	crowd          = 24
)

func scenarioOf(seed uint64) scenario {
	random := rand.New(rand.NewPCG(seed, 0))
	geometries := []layout.Geometry{{K: 2, M: 1}, {K: 2, M: 1}, {K: 2, M: 2}, {K: 3, M: 1}, {K: 4, M: 2}}
	s := scenario{seed: seed, geometry: geometries[random.IntN(len(geometries))], percent: fitsPercent - random.Int64N(25), quota: random.IntN(4) == 0}
	if random.IntN(10) == 0 {
		s.percent = 100
	}
	spare, uneven := max(0, random.IntN(5)-2), random.IntN(3) == 0
	s.wide = seed >= firstWideSeed
	if s.wide {
		spare += s.geometry.Shards()
	}
	for range s.geometry.Shards() + spare {
		size := int64(deviceBytes)
		if uneven {
			size += random.Int64N(3) * deviceBytes / 2
		}
		s.devices = append(s.devices, size)
	}
	loses := spare > 0 && random.IntN(2) == 0
	s.chooseVolumes(random, loses)
	s.chooseEvents(random, loses)
	return s
}

// chooseVolumes divides the cell among the volumes. If loses is set, the last server will be lost, so its
// space is not counted.
func (s *scenario) chooseVolumes(random *rand.Rand, loses bool) {
	var cell fit.Cell
	for i, size := range s.devices {
		if !loses || i < len(s.devices)-1 {
			cell.Devices = append(cell.Devices, fit.Device{Server: layout.ServerID(i + 1), Total: uint64(size), Free: size})
		}
	}
	n := 1 + random.IntN(2)*random.IntN(6)
	if s.seed >= firstCrowdSeed {
		n = crowd
	}
	blocks := int(cell.Room(s.geometry)*s.percent/100/withParity(1, s.geometry)) / n
	for range n {
		v := volumeSpec{blocks: blocks, perStep: 8 << random.IntN(5), snapshots: random.IntN(5) == 0}
		if n == crowd { // A slow writer keeps the width of its last grant for longest.
			v.perStep = 1
		}
		if v.snapshots {
			v.blocks /= 2
		}
		s.volumes = append(s.volumes, v)
	}
}

func (s *scenario) chooseEvents(random *rand.Rand, loses bool) {
	upTo := func(d time.Duration) time.Duration { return step + time.Duration(random.Int64N(int64(d/step)))*step }
	at := upTo(10 * time.Second)
	for range 1 + random.IntN(5) {
		end := at
		for _, server := range random.Perm(len(s.devices))[:1+random.IntN(int(s.geometry.M))] {
			e := event{kind: eventKind(random.IntN(2)), of: server, at: at + upTo(2*time.Second), lasts: upTo(20 * time.Second)}
			s.events = append(s.events, e)
			end = max(end, e.at+e.lasts)
		}
		at = end + upTo(5*time.Second)
	}
	if loses {
		s.events = append(s.events, event{kind: lose, of: len(s.devices) - 1, at: at, lasts: upTo(10 * time.Second)})
	}
	for i, v := range s.volumes {
		if v.snapshots {
			s.events = append(s.events, event{kind: snapshot, of: i, at: upTo(at), lasts: upTo(at)})
		}
	}
}
