package chunkd

import (
	"strconv"
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"strake/chunkd/sched/mclock"
	"strake/chunkd/server"
	"strake/internal/layout"
	"strake/internal/telemetry"
	"strake/proto/blocksum/mismatch"
)

// collector exports the data plane's statistics as metrics. It uses the metadata leader's class names.
type collector struct {
	plane *server.Server
	name  func(layout.Class) string

	byClass   map[string]*prometheus.Desc
	byDevice  map[string]*prometheus.Desc
	byVolume  *prometheus.Desc
	volBytes  *prometheus.Desc
	volTimes  *prometheus.Desc
	volQueue  *prometheus.Desc
	volDevice *prometheus.Desc
	objective *prometheus.Desc

	connections prometheus.Collector

	ofServer []prometheus.Collector // the collectors that need more than the data plane
}

// Figures returns the server's metrics, for a process that has its own endpoint.
func (s *Server) Figures() prometheus.Collector {
	f := newCollector(s.plane, s.classes.name)
	mismatches := telemetry.CountersBy("strake_block_mismatches_total", "Reads and appends in which this process found wrong blocks.", "cause", mismatch.Found.All)
	f.ofServer = []prometheus.Collector{mismatches, newReadMetrics(s), newMaintenanceMetrics(s), s.nameCalls, s.refusalMetric()}
	if s.nameMetrics != nil {
		f.ofServer = append(f.ofServer, s.nameMetrics)
	}
	return f
}

func newCollector(plane *server.Server, name func(layout.Class) string) *collector {
	f := &collector{plane: plane, name: name, byClass: map[string]*prometheus.Desc{}, byDevice: map[string]*prometheus.Desc{}}
	f.connections = telemetry.Connections("strake_", &plane.Transports)
	class := func(key, name, help string, more ...string) {
		f.byClass[key] = prometheus.NewDesc("strake_"+name, help, append([]string{"device", "class", "tenant"}, more...), nil)
	}
	class("ops", "operations_total", "Operations served.", "op")
	class("bytes", "bytes_total", "Bytes transferred.", "op")
	class("queue", "queue_seconds", "Time an I/O waited in the queue before it was dispatched to the device.")
	class("service", "service_seconds", "Service time of an I/O at the device.")
	class("refused", "refused_total", "Requests refused.", "reason")
	class("gated", "gated_total", "Writes that waited before their payload was read, because the tenant's class was at its limit of buffered data.")
	class("gatetime", "gate_seconds_total", "Time that gated writes waited, before their queue time began.")
	class("throttled", "throttled_seconds_total", "Time during which I/O was throttled by its class's limit.")
	class("time", "device_seconds_total", "Device time used, by measured cost.")
	class("reserved", "by_reservation_total", "I/Os dispatched under a reservation.")
	class("promised", "reserved_bytes_per_second", "The device's share of the reserved bandwidth.")
	class("promisedops", "reserved_operations_per_second", "The device's share of the reserved operations.")
	class("waiting", "waiting", "I/Os waiting to be dispatched.")
	device := func(key, name, help string) {
		f.byDevice[key] = prometheus.NewDesc("strake_device_"+name, help, []string{"device"}, nil)
	}
	device("width", "width", "Maximum number of I/Os in flight at the device.")
	device("running", "running", "I/Os in flight at the device.")
	device("waiting", "waiting", "I/Os queued for the device.")
	f.byVolume = prometheus.NewDesc("strake_volume_operations_total", "Successful requests, by volume.", []string{"volume", "op"}, nil)
	f.volBytes = prometheus.NewDesc("strake_volume_bytes_total", "Bytes of successful requests, by volume.", []string{"volume", "op"}, nil)
	f.volTimes = prometheus.NewDesc("strake_volume_request_seconds", "Latency of successful reads, writes and flushes, from receipt to reply, by volume.", []string{"volume"}, nil)
	f.volQueue = prometheus.NewDesc("strake_volume_queue_seconds", "Time that successful requests waited before their first dispatch, by volume.", []string{"volume"}, nil)
	f.volDevice = prometheus.NewDesc("strake_volume_service_seconds", "Device service time of successful requests, by volume.", []string{"volume"}, nil)
	f.objective = prometheus.NewDesc("strake_slo_requests_total", "Requests covered by a class's latency objective, by whether they met it.", []string{"class", "met"}, nil)
	return f
}

// Describe implements prometheus.Collector.
func (f *collector) Describe(ch chan<- *prometheus.Desc) {
	for _, list := range []map[string]*prometheus.Desc{f.byClass, f.byDevice} {
		for _, d := range list {
			ch <- d
		}
	}
	ch <- f.byVolume
	ch <- f.volBytes
	ch <- f.volTimes
	ch <- f.volQueue
	ch <- f.volDevice
	ch <- f.objective
	f.connections.Describe(ch)
	for _, c := range f.ofServer {
		c.Describe(ch)
	}
}

// Collect implements prometheus.Collector.
func (f *collector) Collect(ch chan<- prometheus.Metric) {
	for _, c := range f.ofServer {
		c.Collect(ch)
	}
	f.connections.Collect(ch)
	for _, d := range f.plane.Stats() {
		device := strconv.FormatUint(uint64(d.Device), 10)
		for key, v := range map[string]int{"width": d.Width, "running": d.Running, "waiting": d.Waiting} {
			ch <- prometheus.MustNewConstMetric(f.byDevice[key], prometheus.GaugeValue, float64(v), device)
		}
		for i := range d.Flows {
			f.flow(ch, device, &d.Flows[i])
		}
	}
	f.plane.EachVolume(func(id layout.VolumeID, c *server.VolumeCounters) {
		volume := strconv.FormatUint(uint64(id), 10)
		ch <- counter(f.byVolume, c.Reads.Load(), volume, "read")
		ch <- counter(f.byVolume, c.Writes.Load(), volume, "write")
		ch <- counter(f.volBytes, c.ReadBytes.Load(), volume, "read")
		ch <- counter(f.volBytes, c.WroteBytes.Load(), volume, "write")
		ch <- histogram(f.volTimes, c.Whole.Histogram(), volume)
		ch <- histogram(f.volQueue, c.Queue.Histogram(), volume)
		ch <- histogram(f.volDevice, c.Service.Histogram(), volume)
	})
	for _, o := range f.plane.SLOs(time.Now()) {
		ch <- counter(f.objective, o.All.Judged-o.All.Late, f.name(o.Class), "yes")
		ch <- counter(f.objective, o.All.Late, f.name(o.Class), "no")
	}
}

// newReadMetrics returns the metrics of device reads and the read cache.
func newReadMetrics(s *Server) prometheus.CollectorFunc {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("strake_"+name, help, labels, nil)
	}
	read := desc("device_read_bytes_total", "Bytes read from the device's files: data, log and index.", "device")
	hit := desc("read_cache_hit_bytes_total", "Bytes of client reads that the read cache supplied.", "device")
	miss := desc("read_cache_miss_bytes_total", "Bytes of client reads that the read cache did not have.", "device")
	engine := desc("device_engine_info", "The kernel interface that reads the device.", "device", "engine")
	used, capacity := desc("read_cache_bytes", "Data in the read cache."), desc("read_cache_capacity_bytes", "Data that the read cache can hold.")
	return func(ch chan<- prometheus.Metric) {
		for _, d := range s.devices {
			id, c := strconv.FormatUint(uint64(d.store.Superblock().Device), 10), d.store.Counters()
			ch <- counter(read, c.ReadBytes, id)
			ch <- counter(hit, c.CacheHitBytes, id)
			ch <- counter(miss, c.CacheMissBytes, id)
			ch <- prometheus.MustNewConstMetric(engine, prometheus.GaugeValue, 1, id, string(d.engine.Kind()))
		}
		n, most := s.cfg.cache.Size()
		ch <- prometheus.MustNewConstMetric(used, prometheus.GaugeValue, float64(n))
		ch <- prometheus.MustNewConstMetric(capacity, prometheus.GaugeValue, float64(most))
	}
}

// flow emits the metrics of one tenant and class on a device.
func (f *collector) flow(ch chan<- prometheus.Metric, device string, s *mclock.FlowStats) {
	labels := []string{device, f.name(s.Class), strconv.FormatUint(uint64(s.Tenant), 10)}
	with := func(more string) []string { return append(labels[:len(labels):len(labels)], more) }
	ch <- counter(f.byClass["ops"], s.Reads+uint64(s.Hits.Ops), with("read")...)
	ch <- counter(f.byClass["ops"], s.Writes, with("write")...)
	ch <- counter(f.byClass["bytes"], s.ReadBytes+uint64(s.Hits.Bytes), with("read")...)
	ch <- counter(f.byClass["bytes"], s.WroteBytes, with("write")...)
	ch <- counter(f.byClass["refused"], s.Late, with("deadline")...)
	ch <- counter(f.byClass["refused"], s.Refused, with("overloaded")...)
	ch <- counter(f.byClass["reserved"], s.Reserved, labels...)
	ch <- counter(f.byClass["gated"], s.Gated, labels...)
	ch <- prometheus.MustNewConstMetric(f.byClass["gatetime"], prometheus.CounterValue, s.GateTime.Seconds(), labels...)
	ch <- prometheus.MustNewConstMetric(f.byClass["throttled"], prometheus.CounterValue, s.Throttled.Seconds(), labels...)
	ch <- prometheus.MustNewConstMetric(f.byClass["time"], prometheus.CounterValue, s.DeviceTime.Seconds(), labels...)
	ch <- prometheus.MustNewConstMetric(f.byClass["promised"], prometheus.GaugeValue, float64(s.Params.Reservation.Bytes), labels...)
	ch <- prometheus.MustNewConstMetric(f.byClass["promisedops"], prometheus.GaugeValue, float64(s.Params.Reservation.Ops), labels...)
	ch <- prometheus.MustNewConstMetric(f.byClass["waiting"], prometheus.GaugeValue, float64(s.Waiting+s.AtGate), labels...)
	ch <- histogram(f.byClass["queue"], s.Queue, labels...)
	ch <- histogram(f.byClass["service"], s.Service, labels...)
}

func histogram(desc *prometheus.Desc, h mclock.Histogram, labels ...string) prometheus.Metric {
	return telemetry.Histogram(desc, h.Counts[:], h.Sum, mclock.BucketEnd, labels...)
}

func counter(desc *prometheus.Desc, n uint64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(n), labels...)
}
