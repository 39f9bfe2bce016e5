package share

import (
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/meta/qos/share/regulate"
	"strake/meta/state"
	"strake/meta/wire"
	"strake/proto/pb"
)

// Table is the soft state of one term: the demand of each claimant on each device, the shares
// that follow from it, the measured capacities, and when each reservation was renewed.
type Table struct {
	traffic traffic
	rt      task.Runtime

	mu         sync.Mutex // guards all below
	devices    map[layout.DeviceID]*device
	among      []layout.DeviceID // the devices that parts were divided among
	parts      []division        // one for each claimant with a reservation or a limit
	capacities map[layout.DeviceID]*pb.DeviceCapacity
	renewed    map[state.ReservationID]renewal
}

// device is what is known of the work on one device.
type device struct {
	position int // index in Table.among; -1 if absent
	usage    map[claimantKey]usage
}

// usage is a claimant's work on a device, smoothed.
type usage struct{ wanted, served qos.Rate }

func (u usage) toward(wanted, served *pb.Rate) usage {
	return usage{u.wanted.Toward(wire.RateIn(wanted)), u.served.Toward(wire.RateIn(served))}
}

// division is a claimant's parts, in the order of Table.among.
type division struct {
	claim
	parts []part
	load  load
	boost regulate.Boost
}

// part is a reservation and a limit, of the whole cell or of one device.
type part struct{ reservation, limit qos.Rate }

// renewal is when the leader saw a reservation's last renewal.
type renewal struct {
	index uint64
	at    time.Time
}

func newTable(rt task.Runtime) *Table {
	s := &Table{rt: rt}
	s.Begin()
	return s
}

// Begin starts a term.
func (s *Table) Begin() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.devices, s.among, s.parts = map[layout.DeviceID]*device{}, nil, nil
	s.capacities, s.renewed = map[layout.DeviceID]*pb.DeviceCapacity{}, map[state.ReservationID]renewal{}
}

// maxDemands bounds the demands of one heartbeat: every class, and every tenant with
// a reservation or a limit, on every device.
const maxDemands = (qos.MaxClasses + state.MaxReservations + state.MaxLimitedTenants*qos.MaxClasses) * state.MaxServerDevices

// device returns a device's record, and creates it if there is none. mu is held.
func (s *Table) device(id layout.DeviceID) *device {
	d := s.devices[id]
	if d == nil {
		d = &device{position: -1, usage: map[claimantKey]usage{}}
		s.devices[id] = d
	}
	return d
}

// recordDemand records the demand and the capacity of a server's own devices.
func (s *Table) recordDemand(own []layout.DeviceID, r *pb.HeartbeatRequest) {
	s.traffic.note(r, s.rt.Now())
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range r.GetDemands()[:min(len(r.GetDemands()), maxDemands)] {
		id, who := layout.DeviceID(d.GetDevice()), claimant{layout.Class(d.GetClass()), layout.TenantID(d.GetTenant())}.key()
		if !slices.Contains(own, id) || d.GetClass() > 255 {
			continue
		}
		on := s.device(id).usage
		on[who] = on[who].toward(d.GetWanted(), d.GetServed())
	}
	for _, c := range r.GetCapacities()[:min(len(r.GetCapacities()), state.MaxServerDevices)] {
		if slices.Contains(own, layout.DeviceID(c.GetDevice())) {
			s.capacities[layout.DeviceID(c.GetDevice())] = c
		}
	}
}

// divide divides each claim among the devices. Shares that would hardly change are kept, so that
// schedulers are not reconfigured every second.
func (s *Table) divide(claims []claim, ids []layout.DeviceID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	before := map[claimant]division{}
	if slices.Equal(s.among, ids) {
		for _, d := range s.parts {
			before[d.claimant] = d
		}
	}
	devices := s.keepOnly(claims, ids)
	s.among, s.parts = ids, nil
	wanted := make([]qos.Rate, len(devices))
	for _, c := range claims {
		if c.reservation.IsZero() && c.limit.IsZero() {
			continue
		}
		var sum load
		for i, d := range devices {
			u := d.usage[c.key()]
			wanted[i] = u.wanted
			sum.add(u)
		}
		reservation, limit := c.reservation.Divide(wanted), c.limit.Divide(wanted)
		parts := make([]part, len(devices))
		for i := range parts {
			parts[i] = part{reservation[i], limit[i]}
		}
		if old := before[c.claimant].parts; slices.EqualFunc(old, parts, near) && addsUp(c, old) {
			parts = old
		}
		s.parts = append(s.parts, division{c, parts, sum, before[c.claimant].boost})
	}
}

// keepOnly drops the demand on all other devices, and of tenants whose reservations have
// ended. It numbers the devices, and returns their records. mu is held.
func (s *Table) keepOnly(claims []claim, ids []layout.DeviceID) []*device {
	claimed := map[claimantKey]bool{}
	for _, c := range claims {
		claimed[c.key()] = true
	}
	devices := make([]*device, len(ids))
	for i, id := range ids {
		devices[i] = s.device(id)
		devices[i].position = i
		maps.DeleteFunc(devices[i].usage, func(who claimantKey, _ usage) bool { return who.tenant != 0 && !claimed[who] })
	}
	if len(s.devices) > len(ids) {
		maps.DeleteFunc(s.devices, func(id layout.DeviceID, d *device) bool {
			return d.position < 0 || d.position >= len(ids) || ids[d.position] != id
		})
	}
	return devices
}

// position returns a device's place in the last division, or -1. mu is held.
func (s *Table) position(id layout.DeviceID) int {
	if d := s.devices[id]; d != nil {
		return d.position
	}
	return -1
}

// knows reports whether the last division included all of the devices.
func (s *Table) knows(devices []layout.DeviceID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(devices, func(id layout.DeviceID) bool { return s.position(id) < 0 })
}

// addsUp reports whether shares add up to a claim.
func addsUp(c claim, parts []part) bool {
	var sum part
	for _, p := range parts {
		sum.reservation = sum.reservation.Plus(p.reservation)
		sum.limit = sum.limit.Plus(p.limit)
	}
	n := int64(len(parts))
	exact := func(total, sum int64) bool {
		return total == sum || total < n && sum <= n && (total == 0) == (sum == 0)
	}
	return exact(c.reservation.Bytes, sum.reservation.Bytes) && exact(c.reservation.Ops, sum.reservation.Ops) &&
		exact(c.limit.Bytes, sum.limit.Bytes) && exact(c.limit.Ops, sum.limit.Ops)
}

// near reports whether two shares hardly differ.
func near(a, b part) bool {
	return a.reservation.Near(b.reservation) && a.limit.Near(b.limit)
}

// of lists the shares of a server's devices.
func (s *Table) of(own []layout.DeviceID) (list []*pb.ClassShare) {
	s.mu.Lock()
	defer s.mu.Unlock()
	type message struct {
		pb.ClassShare
		reservation, limit pb.Rate
	}
	messages := make([]message, len(own)*len(s.parts)) // one allocation instead of hundreds
	list = slices.Grow(list, len(messages))
	for _, id := range own {
		at := s.position(id)
		if at < 0 {
			continue
		}
		for _, d := range s.parts {
			p, m := d.parts[at], &messages[len(list)]
			p.reservation = boosted(p.reservation, d.reservation, d.boost)
			m.reservation.Bytes, m.reservation.Ops, m.limit.Bytes, m.limit.Ops = p.reservation.Bytes, p.reservation.Ops, p.limit.Bytes, p.limit.Ops
			m.Device, m.Class, m.Tenant, m.Reservation, m.Limit = uint64(id), uint32(d.class), uint32(d.tenant), &m.reservation, &m.limit
			list = append(list, &m.ClassShare)
		}
	}
	return list
}

// Served returns the cell-wide rate that a tenant with a reservation gets in a class. Tenant 0
// stands for the whole class.
func (s *Table) Served(class layout.Class, tenant layout.TenantID) (sum qos.Rate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range s.devices {
		sum = sum.Plus(d.usage[claimant{class, tenant}.key()].served)
	}
	return sum
}

// left returns a reservation's remaining TTL. A reservation that is seen for the first time has its full TTL.
func (s *Table) left(r state.Reservation) time.Duration {
	s.mu.Lock()
	defer s.mu.Unlock()
	was, ok := s.renewed[r.ID]
	if !ok || was.index != r.Renewed {
		was = renewal{r.Renewed, s.rt.Now()}
		s.renewed[r.ID] = was
	}
	return time.Duration(r.TTLNs) - s.rt.Now().Sub(was.at)
}

// claimant is a class, or one tenant in a class.
type claimant struct {
	class  layout.Class
	tenant layout.TenantID // 0 means the class as a whole
}

// claimantKey is a claimant without padding, so that Go's maps can hash it as one word.
type claimantKey struct{ class, tenant uint32 }

func (c claimant) key() claimantKey { return claimantKey{uint32(c.class), uint32(c.tenant)} }

// claim is a claimant's cell-wide reservation and limit.
type claim struct {
	claimant
	part
}

// claims returns the claims of classes, and of tenants whose jobs have reservations. A tenant's claim is
// the sum of rateOf over its reservations in a class.
func claims(view *state.View, rateOf func(state.Reservation) qos.Rate) (list []claim) {
	for _, record := range view.Classes() {
		p := record.Class().Params
		list = append(list, claim{claimant{record.Number, 0}, part{p.Reservation, p.Limit}})
	}
	for _, r := range view.ReservationsByClass() {
		who := claimant{r.Class, layout.TenantOf(r.Tenant)}
		i := slices.IndexFunc(list, func(c claim) bool { return c.claimant == who })
		if i < 0 {
			i, list = len(list), append(list, claim{claimant: who})
		}
		list[i].reservation = list[i].reservation.Plus(rateOf(r))
	}
	return list
}
