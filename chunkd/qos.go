package chunkd

import (
	"cmp"
	"slices"
	"sync/atomic"
	"time"

	"strake/chunkd/calibrate"
	"strake/chunkd/sched"
	"strake/chunkd/sched/mclock"
	"strake/chunkd/sched/protect"
	"strake/chunkd/server"
	"strake/internal/layout"
	"strake/internal/qos"
	"strake/proto/pb"
)

// classes reports each device's demand to the metadata leader. It configures the schedulers with the leader's
// class definitions and each device's share of cell-wide reservations and limits. A class's reservation on a
// device is divided among the tenants that use it there. A tenant may use the unused part of its jobs'
// reservations. Only the heartbeat goroutine uses classes, except for the name method.
type classes struct {
	reporter *protect.Reporter // may be nil

	plane      *server.Server
	found      func(layout.DeviceID) (calibrated, bool)
	version    uint64                     // version of known
	known      map[layout.Class]qos.Class // definitions from the leader; empty means built-in defaults
	set        map[workOn]qos.Params      // parameters that were applied in place of the defaults
	before     map[workOn]workTotals      // totals at the last heartbeat
	active     map[workOn]bool            // tenants that had work between the last two heartbeats
	own        map[workOn]bool            // tenants with shares of their own
	jobs       jobs
	disks      map[layout.DeviceID]calibrate.Disk
	peaks      map[layout.DeviceID]peak
	capacities map[layout.DeviceID]qos.Rate            // measured capacity of each device
	names      atomic.Pointer[map[layout.Class]string] // read by name, from any goroutine
	at         time.Time                               // time of the last heartbeat
}

// workOn identifies a class's work on a device, for one tenant or for all.
type workOn struct {
	device layout.DeviceID
	class  layout.Class
	tenant layout.TenantID // 0 means all tenants
}

// workTotals holds cumulative counts of work. Read cache hits are reported as served, but are not demand on
// the device.
type workTotals struct {
	served, hits, waiting qos.Rate
	limitWaits            uint64
}

// since returns the rates between the earlier totals was and d, which are the given number of seconds
// apart. wanted is the served work plus the queued work.
func (d workTotals) since(was workTotals, seconds float64) (served, hits, wanted qos.Rate) {
	rate := func(now, was qos.Rate) qos.Rate {
		return qos.Rate{Bytes: perSecond(now.Bytes-was.Bytes, seconds), Ops: perSecond(now.Ops-was.Ops, seconds)}
	}
	served = rate(d.served, was.served)
	return served, rate(d.hits, was.hits), served.Plus(rate(d.waiting, qos.Rate{}))
}

// peak is the highest rate observed on a device, and when it was observed.
type peak struct {
	rate qos.Rate
	at   time.Time
}

func newClasses(plane *server.Server, found func(layout.DeviceID) (calibrated, bool)) *classes {
	c := &classes{plane: plane, found: found, known: map[layout.Class]qos.Class{}, set: map[workOn]qos.Params{}, before: map[workOn]workTotals{}, peaks: map[layout.DeviceID]peak{}, capacities: map[layout.DeviceID]qos.Rate{}}
	c.disks = map[layout.DeviceID]calibrate.Disk{}
	c.publish()
	return c
}

// report adds the devices' demand and capacity to a heartbeat.
func (c *classes) report(r *pb.HeartbeatRequest, now time.Time) {
	r.QosVersion = c.version
	seconds := now.Sub(c.at).Seconds()
	first := c.at.IsZero()
	c.at = now
	before := c.before
	c.before, c.active = map[workOn]workTotals{}, map[workOn]bool{}
	tenants := map[layout.TenantID]qos.Rate{}
	for _, d := range c.plane.Stats() {
		c.sumUp(d)
		if !first && seconds > 0 {
			r.JobDemands = append(r.JobDemands, c.jobs.demands(d, seconds)...)
		}
		var total qos.Rate
		for k, s := range c.before {
			if k.device != d.Device || first || seconds <= 0 {
				continue
			}
			served, hits, wanted := s.since(before[k], seconds)
			if all := served.Plus(hits); k.tenant != 0 && !all.IsZero() {
				tenants[k.tenant] = tenants[k.tenant].Plus(all)
			}
			if k.tenant == 0 {
				total = total.Plus(served)
			} else {
				c.active[k] = !wanted.IsZero()
				if !c.own[k] && (wanted.IsZero() || c.known[k.class].Params.Limit.IsZero()) {
					continue
				}
			}
			r.Demands = append(r.Demands, &pb.ClassDemand{Device: uint64(d.Device), Class: uint32(k.class), Tenant: uint32(k.tenant), Served: rateOut(served.Plus(hits)), Wanted: rateOut(wanted),
				Throttled: s.limitWaits > before[k].limitWaits})
		}
		if capacity := c.capacity(d, total, now); capacity != nil {
			capacity.Disk = c.disks[d.Device].ID
			r.Capacities = append(r.Capacities, capacity)
			c.capacities[d.Device] = rateIn(capacity.Rate)
		}
	}
	for tenant, rate := range tenants {
		r.TenantRates = append(r.TenantRates, &pb.TenantRate{Tenant: uint32(tenant), Served: rateOut(rate)})
	}
}

// sumUp totals a device's work by class and by tenant.
func (c *classes) sumUp(d server.DeviceStats) {
	for _, f := range d.Flows {
		if f.Key == sched.OwnKey || f.Key == sched.TrialKey || f.Key == sched.UrgentKey {
			continue // the store's own I/O, calibration and urgent rebuilds are not a class's demand
		}
		for _, tenant := range slices.Compact([]layout.TenantID{0, f.Tenant}) {
			k := workOn{d.Device, f.Class, tenant}
			s := c.before[k]
			s.served = s.served.Plus(qos.Rate{Bytes: int64(f.ReadBytes + f.WroteBytes), Ops: int64(f.Reads + f.Writes)})
			s.hits, s.limitWaits = s.hits.Plus(f.Hits), s.limitWaits+f.LimitWaits
			s.waiting = s.waiting.Plus(qos.Rate{Bytes: f.QueuedBytes + f.HeldBytes, Ops: int64(f.Waiting + f.AtGate)})
			c.before[k] = s
		}
	}
}

func perSecond(n int64, seconds float64) int64 { return int64(float64(max(0, n)) / seconds) }

func rateOut(r qos.Rate) *pb.Rate { return &pb.Rate{Bytes: r.Bytes, Ops: r.Ops} }

// capacity estimates a device's capacity, or returns nil if the device has done no work. It prefers a
// calibration, even to a higher peak rate, which may have come from the page cache. Otherwise it uses the
// greater of the peak rate and what the scheduler measured, if anything, while the device was saturated.
func (c *classes) capacity(d server.DeviceStats, total qos.Rate, now time.Time) *pb.DeviceCapacity {
	p := c.peaks[d.Device]
	if total.Bytes > p.rate.Bytes || total.Ops > p.rate.Ops {
		p = peak{qos.Rate{Bytes: max(p.rate.Bytes, total.Bytes), Ops: max(p.rate.Ops, total.Ops)}, now}
		c.peaks[d.Device] = p
	}
	if f, ok := c.found(d.Device); ok {
		f.Observe(now, c.disks[d.Device].Totals(), d.Waiting > 0 && d.Running >= d.Width)
		return &pb.DeviceCapacity{Device: uint64(d.Device), Rate: rateOut(f.Rate()), How: "calibrated", Corrected: f.Corrected(), AgeS: uint64(now.Sub(f.at).Seconds())}
	}
	out := &pb.DeviceCapacity{Device: uint64(d.Device), Rate: rateOut(p.rate), How: "peak"}
	if !p.at.IsZero() {
		out.AgeS = uint64(now.Sub(p.at).Seconds())
	}
	if d.Lessons > 0 {
		rate := d.Capacity
		out.Rate, out.How, out.AgeS = rateOut(qos.Rate{Bytes: max(p.rate.Bytes, rate.Bytes), Ops: max(p.rate.Ops, rate.Ops)}), "scheduler", uint64(d.LessonAge.Seconds())
	}
	if out.Rate.Bytes == 0 && out.Rate.Ops == 0 {
		return nil
	}
	return out
}

// learn applies the classes and shares in a heartbeat reply to the schedulers.
func (c *classes) learn(r *pb.HeartbeatReply) error {
	if r.QosVersion != c.version {
		c.known = map[layout.Class]qos.Class{}
		for _, p := range r.Classes {
			if p.Number > 0 && p.Number <= 255 {
				c.known[layout.Class(p.Number)] = classIn(p)
			}
		}
		c.version = r.QosVersion
		c.publish()
		c.plane.SetJobs(reservedJobs(r.Jobs))
	}
	want, own := map[workOn]qos.Params{}, map[workOn]*pb.ClassShare{}
	for _, d := range c.plane.Stats() {
		for number, class := range c.known {
			p := class.Params
			p.Reservation, p.Limit = qos.Rate{}, qos.Rate{} // cell-wide values; r.Shares has the device's part
			want[workOn{d.Device, number, 0}] = p
		}
	}
	for _, s := range r.Shares {
		k := workOn{layout.DeviceID(s.Device), layout.Class(s.Class), layout.TenantID(s.Tenant)}
		if k.tenant != 0 {
			own[k] = s
			continue
		}
		p := paramsOf(want, k)
		p.Reservation, p.Limit = rateIn(s.Reservation), rateIn(s.Limit)
		want[k] = limitAbove(p)
	}
	jobs := jobSharesIn(r.JobShares)
	for k := range jobs {
		own[k] = cmp.Or(own[k], &pb.ClassShare{})
	}
	c.share(want, own, jobs)
	for _, d := range c.plane.Stats() {
		want[workOn{d.Device, sched.UrgentKey.Class, sched.UrgentKey.Tenant}] = urgent(c.capacities[d.Device])
		overrideLimits(want, d.Device, r.FlowLimits)
	}
	return cmp.Or(c.apply(want), c.jobs.apply(c.plane, jobs))
}

// overrideLimits replaces a device's shares of limits by those that the leader regulates.
func overrideLimits(want map[workOn]qos.Params, device layout.DeviceID, limits []*pb.FlowLimit) {
	for _, l := range limits {
		k := workOn{device, layout.Class(l.Class), layout.TenantID(l.Tenant)}
		p, ok := want[k]
		if !ok {
			p = paramsOf(want, workOn{device, k.class, 0})
		}
		p.Limit = rateIn(l.Limit)
		want[k] = limitAbove(p)
	}
}

// A device reserves 1/urgentPart of its bandwidth for urgent rebuilds, whose data is close to being lost.
const urgentPart = 10

// urgent returns the parameters of urgent rebuilds on a device with the given capacity.
func urgent(capacity qos.Rate) qos.Params {
	return qos.Params{Weight: qos.DefaultWeight, Reservation: qos.Rate{Bytes: capacity.Bytes / urgentPart}}
}

// share adds the tenants' parameters to want. Each active tenant gets an equal part of its class's reservation
// on the device, plus its own share (what its jobs leave unused). A newly active tenant has the class's whole
// reservation until the next heartbeat.
func (c *classes) share(want map[workOn]qos.Params, own map[workOn]*pb.ClassShare, jobs map[workOn][]jobShare) {
	users := map[workOn]int64{}
	for k, yes := range c.active {
		if yes {
			users[workOn{k.device, k.class, 0}]++
		}
	}
	c.own = map[workOn]bool{}
	for k := range own {
		c.own[k], c.active[k] = true, true
	}
	for k, yes := range c.active {
		all := workOn{k.device, k.class, 0}
		p := paramsOf(want, all)
		if !yes || !c.own[k] && (users[all] < 2 || p.Reservation.IsZero()) {
			continue
		}
		n := max(1, users[all])
		p.Reservation = qos.Rate{Bytes: evenPart(p.Reservation.Bytes, n), Ops: evenPart(p.Reservation.Ops, n)}.Plus(rateIn(own[k].GetReservation()))
		want[k] = withinTenantLimit(limitAbove(p), jobs[k], rateIn(own[k].GetLimit()))
	}
}

// withinTenantLimit applies a device's share of a tenant's own limit. It also shrinks the reservations of the
// tenant and its jobs until their sum fits. This is necessary because reservations are served before limits are
// checked, and are unbounded in a unit (bytes or operations) that they omit.
func withinTenantLimit(p qos.Params, jobs []jobShare, limit qos.Rate) qos.Params {
	var bytes, ops []*int64
	add := func(r *qos.Rate) {
		if !r.IsZero() {
			bytes, ops = append(bytes, &r.Bytes), append(ops, &r.Ops)
		}
	}
	add(&p.Reservation)
	for i := range jobs {
		add(&jobs[i].reservation)
	}
	apply := func(reservations []*int64, classLimit *int64, most int64) {
		if most == 0 {
			return
		}
		*classLimit = min(cmp.Or(*classLimit, most), most)
		var sum int64
		for _, r := range reservations {
			*r = cmp.Or(*r, *classLimit)
			sum += *r
		}
		for _, r := range reservations {
			if sum > most {
				*r = max(1, int64(float64(most)*(float64(*r)/float64(sum))))
			}
		}
	}
	apply(bytes, &p.Limit.Bytes, limit.Bytes)
	apply(ops, &p.Limit.Ops, limit.Ops)
	return p
}

// evenPart divides a reservation by n. It never rounds down to 0, which would mean no bound in that unit.
func evenPart(total, n int64) int64 { return max(total/n, min(total, 1)) }

// paramsOf returns want[k], or the defaults of k's class if there is no entry.
func paramsOf(want map[workOn]qos.Params, k workOn) qos.Params {
	if p, ok := want[k]; ok {
		return p
	}
	return qos.Defaults(k.class)
}

// limitAbove raises each limit to at least the reservation, so that an admitted reservation is honored.
func limitAbove(p qos.Params) qos.Params {
	raise := func(limit *int64, reserved int64) {
		if *limit > 0 {
			*limit = max(*limit, reserved)
		}
	}
	raise(&p.Limit.Bytes, p.Reservation.Bytes)
	raise(&p.Limit.Ops, p.Reservation.Ops)
	return p
}

// publish passes the classes, their SLOs and their DSCP marks to the data plane, and updates c.names.
func (c *classes) publish() {
	names, all := map[layout.Class]string{}, []layout.Class{}
	for _, b := range qos.Builtin() {
		all = append(all, b.Number)
	}
	for n := range 256 {
		class, known := c.known[layout.Class(n)]
		c.plane.SetSLO(layout.Class(n), class.SLO)
		if !class.SLO.Enforce && c.reporter != nil {
			c.reporter.Forget(layout.Class(n))
		}
		c.plane.SetDSCP(layout.Class(n), uint8(class.DSCP))
		if known {
			names[layout.Class(n)] = class.Name
			all = append(all, layout.Class(n))
		}
	}
	c.plane.SetClasses(all)
	c.names.Store(&names)
}

// name returns a class's name, or "" for the calibration flow. It is safe for concurrent use.
func (c *classes) name(n layout.Class) string {
	if n == sched.TrialKey.Class {
		return ""
	}
	if names := c.names.Load(); names != nil && (*names)[n] != "" {
		return (*names)[n]
	}
	return n.String()
}

// apply sets the parameters that have changed, and resets those that are no longer in want.
func (c *classes) apply(want map[workOn]qos.Params) error {
	for k := range c.set {
		if _, ok := want[k]; ok {
			continue
		}
		if k.tenant == 0 {
			want[k] = qos.Defaults(k.class)
			continue
		}
		c.plane.ResetFlow(k.device, mclock.Key{Tenant: k.tenant, Class: k.class})
		delete(c.set, k)
	}
	for k, p := range want {
		if was, ok := c.set[k]; ok && was == p || !ok && k.tenant == 0 && p == qos.Defaults(k.class) {
			continue
		}
		if err := c.setParams(k, p); err != nil {
			return err
		}
		c.set[k] = p
	}
	return nil
}

func (c *classes) setParams(k workOn, p qos.Params) error {
	if k.tenant == 0 {
		return c.plane.SetDeviceClass(k.device, k.class, p)
	}
	return c.plane.SetFlow(k.device, mclock.Key{Tenant: k.tenant, Class: k.class}, p)
}

func rateIn(r *pb.Rate) qos.Rate { return qos.Rate{Bytes: r.GetBytes(), Ops: r.GetOps()} }

func classIn(p *pb.QosClass) qos.Class {
	return qos.Class{Number: layout.Class(p.Number), Name: p.Name, DSCP: int64(p.Dscp), SLO: qos.SLO{P99: time.Duration(p.SloNs), Bytes: p.SloBytes, Enforce: p.Enforce},
		Params: qos.Params{Reservation: rateIn(p.Reservation), Limit: rateIn(p.Limit), Weight: int(p.Weight), Target: time.Duration(p.TargetNs)}}
}

func (s *Server) latencyReporter() *protect.Reporter {
	r := &protect.Reporter{Server: s.id, Counter: &protect.Counter{}, Leader: pb.NewObjectivesClient(s.meta.Leader())}
	for _, d := range s.devices {
		if q, ok := d.sched.(*sched.QoS); ok {
			r.Devices = append(r.Devices, q)
		}
	}
	return r
}
