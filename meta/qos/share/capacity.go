package share

import (
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// payloadShare is the part of a link's speed that carries data. The rest goes to headers, acknowledgements and other traffic.
const payloadShare = 0.9

// diskKey identifies a disk. If the disk's ID is unknown, a device ID stands in for it. A disk with devices
// in several tiers counts in each tier.
type diskKey struct {
	id     string
	device layout.DeviceID
	tier   layout.Tier
}

type disk struct {
	rate   qos.Rate
	server layout.ServerID // 0 if several servers use the disk, which then survives the loss of any one of them
	link   link
}

// link is the network link that carries a disk's data. An unknown link is assumed not to be shared with
// other servers.
type link struct {
	id     string
	server layout.ServerID
	speed  int64 // in bytes a second; 0 if unknown
}

// Capacity returns the measured capacity of a tier without its largest server. Slow and draining devices do not count, a disk
// that devices share counts once, and no disk counts for more than its part of its server's network link.
func (s *Table) Capacity(view *state.View, tier layout.Tier, up func(layout.ServerID) bool) (total qos.Rate, devices []*pb.DeviceCapacity, unmeasured int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	disks := map[diskKey]disk{}
	for _, srv := range view.Servers() {
		for _, id := range srv.Devices {
			d, _ := view.Device(id)
			if d.State != state.DeviceUp || !up(srv.ID) {
				continue
			}
			measured := s.capacities[id]
			if measured != nil {
				addDisk(disks, srv.ID, d.Tier, measured)
			}
			switch {
			case d.Tier != tier:
			case measured == nil:
				unmeasured++
			default:
				devices = append(devices, measured)
			}
		}
	}
	limitToLinks(disks)
	return withoutLargestServer(disks, tier), devices, unmeasured
}

func addDisk(disks map[diskKey]disk, server layout.ServerID, tier layout.Tier, c *pb.DeviceCapacity) {
	key := diskKey{id: c.GetDisk(), tier: tier}
	if key.id == "" {
		key.device = layout.DeviceID(c.GetDevice())
	}
	carrier := link{id: c.GetLink(), speed: c.GetLinkSpeed()}
	if carrier.id == "" {
		carrier.server = server
	}
	was, known := disks[key]
	if known && was.server != server {
		server = 0
	}
	disks[key] = disk{higher(was.rate, wire.RateIn(c.GetRate())), server, carrier}
}

// limitToLinks divides each link among its disks of all tiers, in proportion to their bandwidth, and lowers their rates to those parts.
func limitToLinks(disks map[diskKey]disk) {
	bandwidth := map[link]int64{}
	for _, d := range disks {
		bandwidth[d.link] += d.rate.Bytes
	}
	for key, d := range disks {
		if d.link.speed <= 0 || d.rate.Bytes <= 0 {
			continue
		}
		part := int64(payloadShare * float64(d.link.speed) * float64(d.rate.Bytes) / float64(bandwidth[d.link]))
		d.rate = qos.Rate{Bytes: min(d.rate.Bytes, part), Ops: min(d.rate.Ops, part/layout.BlockSize)}
		disks[key] = d
	}
}

func withoutLargestServer(disks map[diskKey]disk, tier layout.Tier) qos.Rate {
	var total, largest qos.Rate
	byServer := map[layout.ServerID]qos.Rate{}
	for key, d := range disks {
		if key.tier != tier {
			continue
		}
		total = total.Plus(d.rate)
		if d.server != 0 {
			byServer[d.server] = byServer[d.server].Plus(d.rate)
			largest = higher(largest, byServer[d.server])
		}
	}
	return less(total, largest)
}

// withUnknownLinks counts the devices whose link's speed is unknown.
func withUnknownLinks(devices []*pb.DeviceCapacity) (count uint32) {
	for _, d := range devices {
		if d.GetLinkSpeed() <= 0 {
			count++
		}
	}
	return count
}

// CapacityOf returns a device's measured capacity, or nil.
func (s *Table) CapacityOf(id layout.DeviceID) *pb.DeviceCapacity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.capacities[id]
}
