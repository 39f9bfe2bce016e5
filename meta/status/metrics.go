package status

import (
	"cmp"
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"strake/internal/layout"
	"strake/internal/qos"
	"strake/meta/state"
)

// metrics exports the state's counts and, on the leader, space and reservations.
type metrics struct {
	s                                                    *Reporter
	cell                                                 *cellMetrics
	tenants                                              tenantMetrics
	applied, leading, volumes, segments, servers         *prometheus.Desc
	reserved, served, capacity, reservations, reservable *prometheus.Desc
	slowed, outOfReach, clientCalls                      *prometheus.Desc
	delivered, stalled                                   *prometheus.Desc
	space, cleaned, blocked                              *prometheus.Desc
}

// Metrics returns the collector of the server's metrics.
func (rp *Reporter) Metrics() prometheus.Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("strake_"+name, help, labels, nil)
	}
	return &metrics{s: rp, cell: newCellMetrics(rp), tenants: newTenantMetrics(desc),
		applied:      desc("meta_applied_index", "Log index of the last applied command."),
		leading:      desc("meta_leading", "1 if this server is the leader, else 0."),
		volumes:      desc("volumes", "Number of volumes, excluding removed ones."),
		segments:     desc("segments", "Number of segments."),
		servers:      desc("servers", "Chunk servers, by their state in the replicated metadata.", "state"),
		reserved:     desc("reservation_per_second", "Rate reserved for a job.", "reservation", "class", "tenant", "unit"),
		delivered:    desc("reservation_delivered_per_second", "Cell-wide rate of the I/O that names a reservation's job.", "reservation", "class", "tenant", "unit"),
		stalled:      desc("reservation_stall_seconds_total", "Time that a reservation's job has reported waiting for data.", "reservation", "class", "tenant"),
		slowed:       desc("class_slowed_ratio", "Part of its earlier rate that a class gives up for the latency objective of another.", "class", "protected"),
		outOfReach:   desc("slo_out_of_reach", "1 if slowing other classes does not meet an enforced objective, else 0.", "class"),
		clientCalls:  desc("slo_client_calls_total", "Applications' calls covered by a class's latency objective, by whether they met it on their clients' clocks.", "class", "met"),
		served:       desc("reservation_class_served_per_second", "Cell-wide rate served to a tenant in a class in which it has a reservation.", "class", "tenant", "unit"),
		capacity:     desc("capacity_per_second", "Measured capacity of the cell without its largest server.", "unit"),
		reservations: desc("reserved_per_second", "Sum of all reservations, including those of classes.", "unit"),
		space: desc("volume_bytes", "Space of all volumes. live: data in their newest map roots, excluding parity; stored: size of their sealed segments; garbage: the reclaimable part of stored; "+
			"uncounted: sealed segments from before a volume's first map root or its rollback; removed: those of removed volumes. stored / live is the space amplification.", "what"),
		cleaned:    desc("janitor_relocated_bytes", "Deprecated: use strake_janitor_relocated_bytes_total, which is typed as a counter."),
		blocked:    desc("acknowledgement_blocked_seconds", "Longest current wait of a writer for acknowledgements from a chunk server; server 0 means waiting for a new segment.", "server"),
		reservable: desc("devices_unmeasured", "Devices that were never measured and add no capacity for reservations."),
	}
}

// Describe implements prometheus.Collector.
func (f *metrics) Describe(ch chan<- *prometheus.Desc) {
	for _, d := range []*prometheus.Desc{f.applied, f.leading, f.volumes, f.segments, f.servers, f.reserved, f.served, f.delivered, f.stalled, f.capacity, f.reservations, f.reservable, f.space, f.cleaned, f.blocked, f.slowed, f.outOfReach, f.clientCalls} {
		ch <- d
	}
	for _, d := range append(f.tenants.all(), f.cell.all...) {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (f *metrics) Collect(ch chan<- prometheus.Metric) {
	gauge := func(d *prometheus.Desc, v float64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, v, labels...)
	}
	view := f.s.Store.View()
	counts := view.Counts()
	gauge(f.applied, float64(view.Applied()))
	gauge(f.volumes, float64(userVolumes(view)))
	gauge(f.segments, float64(counts.Segments))
	gauge(f.servers, float64(counts.ServersUp), "up")
	gauge(f.servers, float64(counts.Servers-counts.ServersUp), "down")
	f.calls(ch, view)
	leading := f.s.Leading()
	f.cell.collect(ch, view, leading)
	if !leading {
		gauge(f.leading, 0)
		return
	}
	gauge(f.leading, 1)
	f.leader(view, gauge)
	f.jobs(ch, view)
	f.objectives(view, gauge)
	f.tenants.collect(view, f.s.Space.Garbage, gauge)
}

// leader exports what only the leader knows.
func (f *metrics) leader(view *state.View, gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	both := func(d *prometheus.Desc, r qos.Rate, labels ...string) {
		gauge(d, float64(r.Bytes), append(labels[:len(labels):len(labels)], "bytes")...)
		gauge(d, float64(r.Ops), append(labels[:len(labels):len(labels)], "operations")...)
	}
	capacity, _, unmeasured := f.s.Shares.Capacity(view, layout.Hot, f.s.Alive.Up)
	both(f.capacity, capacity)
	both(f.reservations, view.Reserved())
	gauge(f.reservable, float64(unmeasured))
	space := view.Space()
	gauge(f.space, float64(space.Live), "live")
	gauge(f.space, float64(space.Stored), "stored")
	gauge(f.space, float64(f.s.garbage(view)), "garbage")
	gauge(f.space, float64(space.Uncounted), "uncounted")
	gauge(f.space, float64(space.Removed), "removed")
	gauge(f.cleaned, float64(f.s.Relocated.Load()))
	for id, wait := range f.s.Blocked.ByServer(time.Now()) {
		gauge(f.blocked, wait.Seconds(), strconv.FormatUint(uint64(id), 10))
	}
	type claimant struct {
		class  layout.Class
		tenant layout.TenantID
	}
	exported := map[claimant]bool{}
	for _, r := range view.ReservationsByClass() {
		class, _ := view.ClassByNumber(r.Class)
		tenant := cmp.Or(r.Tenant, layout.DefaultTenant)
		both(f.reserved, r.Rate(), r.Job, class.Name, tenant)
		if who := (claimant{r.Class, layout.TenantOf(r.Tenant)}); !exported[who] {
			exported[who] = true
			both(f.served, f.s.Shares.Served(who.class, who.tenant), class.Name, tenant)
		}
	}
}

// jobs exports the delivered rate and the stall time of each reservation's job.
func (f *metrics) jobs(ch chan<- prometheus.Metric, view *state.View) {
	for _, r := range view.ReservationsByClass() {
		class, _ := view.ClassByNumber(r.Class)
		tenant, job := cmp.Or(r.Tenant, layout.DefaultTenant), f.s.Shares.Job(view, r)
		ch <- prometheus.MustNewConstMetric(f.delivered, prometheus.GaugeValue, float64(job.Delivered.Bytes), r.Job, class.Name, tenant, "bytes")
		ch <- prometheus.MustNewConstMetric(f.delivered, prometheus.GaugeValue, float64(job.Delivered.Ops), r.Job, class.Name, tenant, "operations")
		ch <- prometheus.MustNewConstMetric(f.stalled, prometheus.CounterValue, job.Stall.Seconds(), r.Job, class.Name, tenant)
	}
}

// objectives exports how much other classes are slowed for each enforced objective, and whether it is out
// of reach.
func (f *metrics) objectives(view *state.View, gauge func(d *prometheus.Desc, v float64, labels ...string)) {
	for _, e := range f.s.Objectives.Enforcements(view) {
		var outOfReach float64
		if e.State == qos.OutOfReach {
			outOfReach = 1
		}
		gauge(f.outOfReach, outOfReach, e.Class)
		for _, s := range e.Slowed {
			gauge(f.slowed, 1-float64(s.Work)/float64(max(1, s.Before)), s.Class, e.Class)
		}
	}
}

// calls exports what clients have reported to this server. A follower exports these series too, so that the
// series exist before it leads, and a rate over them misses no call.
func (f *metrics) calls(ch chan<- prometheus.Metric, view *state.View) {
	for _, class := range view.Classes() {
		if class.Class().SLO.P99 == 0 {
			continue
		}
		total := f.s.Objectives.Clients.Total(class.Number)
		ch <- prometheus.MustNewConstMetric(f.clientCalls, prometheus.CounterValue, float64(total.Timely), class.Name, "yes")
		ch <- prometheus.MustNewConstMetric(f.clientCalls, prometheus.CounterValue, float64(total.Late), class.Name, "no")
	}
}
