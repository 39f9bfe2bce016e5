package govern

import (
	"slices"

	"strake/internal/layout"
	"strake/internal/space/backpressure"
	"strake/internal/space/fit"
)

// Tier is the devices of a tier at one moment. Its fields must not change once it is in use.
type Tier struct {
	Pool Pool
	// Cell has the devices that take shards. Its promises, that is, the space committed to future data, are
	// the unused reservations.
	Cell fit.Cell
	// Coming is what each device of Cell gets back from the deletions that need no server which is
	// down. It is nil if there are none.
	Coming []int64
	// Work is the accepted work for which room is kept, or nil if there is none.
	Work *Work
	// Down is the size of the devices that are down, hold shards, and may return.
	Down int64
	// Rebuilt is the size of the devices that may return too, but whose shards have all been rebuilt elsewhere.
	Rebuilt int64
	// Servers counts the servers of Cell, and those that are down but not yet marked lost.
	Servers int

	rooms map[roomKey]rooms
}

// roomKey holds all inputs to the computation of a volume's room. It is the cache key by which volumes
// share the result.
type roomKey struct {
	geometry layout.Geometry
	release  Release
	promises bool // the promises must be kept
	work     bool // the room for the tier's Work must be kept
}

// rooms is the cached result for a roomKey: the tier's room if it were empty, its room now, and its room
// after Coming is freed.
type rooms struct {
	capacity, now, soon int64
	outgrown            bool // see usableGeometry
}

// limit returns what the tier leaves to a volume.
func (t *Tier) limit(v *Volume) Limit {
	reserved := t.Pool.Reserved - v.Unused
	q := roomKey{geometry: v.Geometry, release: v.Release, promises: reserved > 0}
	r := t.roomsFor(q)
	l := Limit{Scope: Scope{Tier: v.Tier}, Pool: t.Pool, Free: r.now, Room: r.soon, Headroom: r.capacity / headroomShare, Reserved: reserved,
		reserve: emergencyReserve(r.capacity), binding: q.promises || v.Release != Unreleased, outgrown: r.outgrown}
	if q.promises { // The room was computed net of all promises, including the volume's own.
		l.Free += v.Unused
		l.Room += v.Unused
	}
	l.soon = l.Room
	if t.Work != nil {
		t.keepForWork(&l, v, q)
	}
	if v.Slack > 0 { // The room for garbage in its reservation may be all the room there is.
		l.Headroom = min(l.Headroom, v.Slack/2)
	}
	return l
}

// keepForWork lowers a limit by the room that the tier's work needs. A reservation was counted when the
// work was accepted, and stays as it is. The collector of a volume that is being rewritten may use that
// room, but its writes may not.
func (t *Tier) keepForWork(l *Limit, v *Volume, q roomKey) {
	q.work = true
	if after := t.roomsFor(q); v.Slack == 0 && after.now < l.Free {
		l.Free, l.soon = after.now, min(l.soon, after.soon)
		l.ForWork, l.binding = true, true
	}
	if !v.Rewriting {
		l.Room = l.soon
	} else if t.Work.Grows {
		l.Headroom = int64(float64(l.Headroom) * LeftByRewrites)
	}
}

// usable returns how much live data a capacity holds without being short of space.
func usable(capacity int64) int64 {
	return capacity - int64(backpressure.DataFloor.Bytes(uint64(capacity))) - capacity/headroomShare
}

func emergencyReserve(bytes int64) int64 {
	return int64(backpressure.DataFloor.Bytes(uint64(bytes)) - backpressure.EmergencyFloor.Bytes(uint64(bytes)))
}

func (t *Tier) roomsFor(q roomKey) rooms {
	r, known := t.rooms[q]
	if known {
		return r
	}
	g, capacity, outgrown := t.usableGeometry(q.geometry)
	var promised []fit.Load
	if q.promises {
		promised = t.Cell.Promised
	}
	if q.work {
		promised = slices.Concat(promised, t.Work.Loads)
	}
	free := func(i int, d fit.Device) int64 {
		if q.work {
			d.Free -= t.Work.Takes[i]
		}
		return d.Free + q.release.of(emergencyReserve(int64(d.Total)))
	}
	r = rooms{capacity: capacity, outgrown: outgrown, now: t.with(free, promised).Room(g)}
	r.soon = r.now
	if t.Coming != nil {
		r.soon = t.with(func(i int, d fit.Device) int64 { return free(i, d) + t.Coming[i] }, promised).Room(g)
	}
	if t.rooms == nil {
		t.rooms = map[roomKey]rooms{}
	}
	t.rooms[q] = r
	return r
}

// usableGeometry returns the geometry in which room is counted, and the devices' capacity in that geometry.
// It is the volume's own geometry, unless the live data has outgrown some small servers. Collecting garbage
// would then never make room at the full width, and placement narrows the segments.
func (t *Tier) usableGeometry(want layout.Geometry) (g layout.Geometry, capacity int64, outgrown bool) {
	empty := t.with(func(_ int, d fit.Device) int64 { return int64(d.Total) }, nil)
	live := -t.Pool.Garbage - t.Pool.Coming
	for _, d := range t.Cell.Devices {
		live += int64(d.Used)
	}
	g = empty.Geometry(t.capParity(want))
	capacity = empty.Room(g)
	for narrow := g; live > usable(capacity) && narrow.K > 1; {
		narrow.K--
		holds := empty.Room(narrow)
		outgrown = outgrown || holds > capacity+capacity/headroomShare
		if live <= usable(holds) {
			return narrow, holds, outgrown
		}
	}
	return g, capacity, outgrown
}

// with returns the tier's cell with its free space and its promises replaced.
func (t *Tier) with(free func(i int, d fit.Device) int64, promised []fit.Load) fit.Cell {
	cell := fit.Cell{Single: t.Cell.Single, Devices: make([]fit.Device, len(t.Cell.Devices))}
	for i, d := range t.Cell.Devices {
		cell.Devices[i] = d
		cell.Devices[i].Free = free(i, d)
	}
	for _, p := range promised {
		cell.Promised = append(cell.Promised, fit.Load{Geometry: t.capParity(p.Geometry), Bytes: p.Bytes})
	}
	return cell
}

// capParity returns a geometry with no more parity than the servers that are up could hold. No such
// segment is ever placed, but a lack of servers must not be mistaken for a lack of space.
func (t *Tier) capParity(g layout.Geometry) layout.Geometry {
	g.M = uint8(min(int(g.M), max(t.Cell.Servers()-1, 0)))
	return g
}

// Missing returns the size of the devices whose return would add room.
func (t *Tier) Missing() int64 { return t.Down + t.Rebuilt }

// Size returns the size of the devices that take shards.
func (t *Tier) Size() (bytes int64) {
	for _, d := range t.Cell.Devices {
		bytes += int64(d.Total)
	}
	return bytes
}

func (t *Tier) longestShard() layout.ShardOffset {
	return backpressure.LongestShard(t.Size() / int64(max(len(t.Cell.Devices), 1)))
}

// DataShards returns the k that a geometry can have on the given number of servers. With m servers or fewer
// it returns the geometry's own k, because no segment can be placed at all.
func DataShards(g layout.Geometry, servers int) uint8 {
	if servers <= int(g.M) {
		return g.K
	}
	return uint8(min(int(g.K), servers-int(g.M)))
}
