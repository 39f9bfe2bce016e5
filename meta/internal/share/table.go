package share

import (
	"maps"
	"slices"
	"sync"
	"time"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/internal/task"
	"strake/meta/internal/wire"
	"strake/meta/state"
	"strake/meta/state/tenant"
	"strake/proto/pb"
)

// Table is the soft state of one term: the demand of each claimant on each device, the shares
// that follow from it, the measured capacities, and when each reservation was renewed.
type Table struct {
	rt task.Runtime

	mu         sync.Mutex           // guards all below
	wanted     map[claimOn]qos.Rate // smoothed
	served     map[claimOn]qos.Rate // the same
	parts      map[claimOn]part     // of those with a reservation or a limit
	among      []layout.DeviceID    // that parts were divided among
	capacities map[layout.DeviceID]*pb.DeviceCapacity
	renewed    map[state.ReservationID]renewal
}

// claimOn is a claimant's work on a device.
type claimOn struct {
	device layout.DeviceID
	claimant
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
	s.wanted, s.served, s.parts = map[claimOn]qos.Rate{}, map[claimOn]qos.Rate{}, map[claimOn]part{}
	s.among = nil
	s.capacities, s.renewed = map[layout.DeviceID]*pb.DeviceCapacity{}, map[state.ReservationID]renewal{}
}

// maxDemands bounds the demands of one heartbeat: every class, and every tenant with
// a reservation or a limit, on every device.
const maxDemands = (qos.MaxClasses + state.MaxReservations + tenant.MaxLimited*qos.MaxClasses) * state.MaxServerDevices

// heard records the demand and the capacity of a server's own devices.
func (s *Table) heard(own []layout.DeviceID, r *pb.HeartbeatRequest) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, d := range r.GetDemands()[:min(len(r.GetDemands()), maxDemands)] {
		k := claimOn{layout.DeviceID(d.GetDevice()), claimant{layout.Class(d.GetClass()), layout.TenantID(d.GetTenant())}}
		if !slices.Contains(own, k.device) || d.GetClass() > 255 {
			continue
		}
		s.wanted[k] = s.wanted[k].Toward(wire.RateIn(d.GetWanted()))
		s.served[k] = s.served[k].Toward(wire.RateIn(d.GetServed()))
	}
	for _, c := range r.GetCapacities()[:min(len(r.GetCapacities()), state.MaxServerDevices)] {
		if slices.Contains(own, layout.DeviceID(c.GetDevice())) {
			s.capacities[layout.DeviceID(c.GetDevice())] = c
		}
	}
}

// divide divides each claim among the devices. Shares that would hardly change are kept, so that
// schedulers are not reconfigured every second.
func (s *Table) divide(claims []claim, devices []layout.DeviceID) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.among = devices
	s.forget(claims, devices)
	next := map[claimOn]part{}
	for _, c := range claims {
		if c.reservation.IsZero() && c.limit.IsZero() {
			continue
		}
		wanted := make([]qos.Rate, len(devices))
		for i, d := range devices {
			wanted[i] = s.wanted[claimOn{d, c.claimant}]
		}
		reservation, limit := c.reservation.Divide(wanted), c.limit.Divide(wanted)
		parts, still := make([]part, len(devices)), true
		for i, d := range devices {
			parts[i] = part{reservation[i], limit[i]}
			still = still && near(s.parts[claimOn{d, c.claimant}], parts[i])
		}
		still = still && s.adds(c, devices)
		for i, d := range devices {
			k := claimOn{d, c.claimant}
			if next[k] = parts[i]; still {
				next[k] = s.parts[k]
			}
		}
	}
	s.parts = next
}

// forget drops the demand on devices that are not up, and of tenants whose reservations have
// ended. mu is held.
func (s *Table) forget(claims []claim, devices []layout.DeviceID) {
	up, claimed := map[layout.DeviceID]bool{}, map[claimant]bool{}
	for _, d := range devices {
		up[d] = true
	}
	for _, c := range claims {
		claimed[c.claimant] = true
	}
	gone := func(k claimOn, _ qos.Rate) bool { return !up[k.device] || k.tenant != 0 && !claimed[k.claimant] }
	maps.DeleteFunc(s.wanted, gone)
	maps.DeleteFunc(s.served, gone)
}

// knows reports whether the last division included all of the devices.
func (s *Table) knows(devices []layout.DeviceID) bool {
	s.mu.Lock()
	defer s.mu.Unlock()
	return !slices.ContainsFunc(devices, func(d layout.DeviceID) bool { return !slices.Contains(s.among, d) })
}

// adds reports whether the current shares add up to the claim. mu is held.
func (s *Table) adds(c claim, devices []layout.DeviceID) bool {
	var sum part
	for _, d := range devices {
		p := s.parts[claimOn{d, c.claimant}]
		sum.reservation = sum.reservation.Plus(p.reservation)
		sum.limit = sum.limit.Plus(p.limit)
	}
	n := int64(len(devices))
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
	for k, p := range s.parts {
		if slices.Contains(own, k.device) {
			list = append(list, &pb.ClassShare{Device: uint64(k.device), Class: uint32(k.class), Tenant: uint32(k.tenant), Reservation: wire.RateOut(p.reservation), Limit: wire.RateOut(p.limit)})
		}
	}
	return list
}

// Served returns the cell-wide rate that a tenant with a reservation gets in a class. Tenant 0
// stands for the whole class.
func (s *Table) Served(class layout.Class, tenant layout.TenantID) (sum qos.Rate) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for k, r := range s.served {
		if k.claimant == (claimant{class, tenant}) {
			sum = sum.Plus(r)
		}
	}
	return sum
}

// left returns a reservation's remaining TTL. One that is seen for the first time has all of it.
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

// Capacity returns the measured capacity of a tier without its largest server. Slow and draining
// devices do not count.
func (s *Table) Capacity(view *state.View, tier layout.Tier, up func(layout.ServerID) bool) (total qos.Rate, devices []*pb.DeviceCapacity, unmeasured int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	var largest qos.Rate
	for _, srv := range view.Servers() {
		var sum qos.Rate
		for _, id := range srv.Devices {
			d, _ := view.Device(id)
			if d.State != state.DeviceUp || d.Tier != tier || !up(srv.ID) {
				continue
			}
			c, ok := s.capacities[id]
			if !ok {
				unmeasured++
				continue
			}
			devices = append(devices, c)
			sum = sum.Plus(wire.RateIn(c.GetRate()))
		}
		total = total.Plus(sum)
		largest = qos.Rate{Bytes: max(largest.Bytes, sum.Bytes), Ops: max(largest.Ops, sum.Ops)}
	}
	return qos.Rate{Bytes: total.Bytes - largest.Bytes, Ops: total.Ops - largest.Ops}, devices, unmeasured
}

// CapacityOf returns a device's measured capacity, or nil.
func (s *Table) CapacityOf(id layout.DeviceID) *pb.DeviceCapacity {
	s.mu.Lock()
	defer s.mu.Unlock()
	return s.capacities[id]
}

// claimant is a class, or one tenant in a class.
type claimant struct {
	class  layout.Class
	tenant layout.TenantID // 0: of the class as a whole
}

// claim is a claimant's cell-wide reservation and limit.
type claim struct {
	claimant
	part
}

// claims returns the claims of classes, and of tenants whose jobs have reservations.
func claims(view *state.View) (list []claim) {
	for _, record := range view.Classes() {
		p := record.Class().Params
		list = append(list, claim{claimant{record.Number, 0}, part{p.Reservation, p.Limit}})
	}
	for _, r := range view.Reservations() {
		who := claimant{r.Class, layout.TenantOf(r.Tenant)}
		i := slices.IndexFunc(list, func(c claim) bool { return c.claimant == who })
		if i < 0 {
			i, list = len(list), append(list, claim{claimant: who})
		}
		list[i].reservation = list[i].reservation.Plus(r.Rate())
	}
	return list
}
