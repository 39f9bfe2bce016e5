package status

import (
	"fmt"

	"github.com/prometheus/client_golang/prometheus"

	"strake/meta/state"
	"strake/proto/pb"
)

// cellMetrics exports what status reports. Each series has the label cell, so that one
// Prometheus can watch several cells. All but strake_cell_leader come from the leader alone.
type cellMetrics struct {
	s   *Reporter
	all []*prometheus.Desc

	leader, health, conditions, segments, badShards, canLose *prometheus.Desc
	servers, members, devices, slow, bytes, relocated        *prometheus.Desc
}

func newCellMetrics(s *Reporter) *cellMetrics {
	m := &cellMetrics{s: s}
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		d := prometheus.NewDesc("strake_"+name, help, append([]string{"cell"}, labels...), nil)
		m.all = append(m.all, d)
		return d
	}
	m.leader = desc("cell_leader", "1 if this metadata server is the leader of its cell, else 0.")
	m.health = desc("cell_health", "Exit code of strake status: 0 healthy, 1 degraded, 2 data at risk.")
	m.conditions = desc("cell_conditions", "Problems and warnings that strake status lists, by kind.", "level", "kind")
	m.segments = desc("cell_segments", "Segments with missing shards: degraded (any, including the other two states), at_risk (no redundancy left), lost (unreadable).", "state")
	m.badShards = desc("cell_bad_shards", "Shards that clients or scrubs found missing or corrupt and that are not repaired yet.")
	m.canLose = desc("cell_can_lose", "How many failure domains of a level may be lost now, whichever they are, without making data unreadable.", "level")
	m.servers = desc("cell_chunk_servers", "Chunk servers, by state.", "state")
	m.members = desc("cell_metadata_servers", "Metadata servers, by whether the leader can reach them.", "state")
	m.devices = desc("cell_devices", "Devices, by state. Those of a server that is down are down; replaced ones are not counted.", "state")
	m.slow = desc("cell_slow_device", "1 if the cell has found a device to be slow (limping), else 0.", "device", "server", "path")
	m.bytes = desc("cell_bytes", "Space of the cell: total = used + reserved + other + free. A shared file system counts once.", "what")
	m.relocated = desc("janitor_relocated_bytes_total", "Live data that garbage collection has relocated since this server started.")
	return m
}

// collect exports nothing until the server knows its cell.
func (m *cellMetrics) collect(ch chan<- prometheus.Metric, view *state.View, leading bool) {
	id := m.s.Store.Peek(&pb.PeekRequest{}).GetCell()
	if id == 0 {
		return
	}
	cell := fmt.Sprintf("%016x", id)
	gauge := func(d *prometheus.Desc, v uint64, labels ...string) {
		ch <- prometheus.MustNewConstMetric(d, prometheus.GaugeValue, float64(v), append([]string{cell}, labels...)...)
	}
	if !leading {
		gauge(m.leader, 0)
		return
	}
	gauge(m.leader, 1)
	ch <- prometheus.MustNewConstMetric(m.relocated, prometheus.CounterValue, float64(m.s.Relocated.Load()), cell)
	r, c := m.s.status(view, m.s.Store.Replica.Members())
	gauge(m.health, healthCode(r))
	for kind, n := range countKinds(c.problems, problemKinds) {
		gauge(m.conditions, n, "problem", kind)
	}
	for kind, n := range countKinds(c.warnings, warningKinds) {
		gauge(m.conditions, n, "warning", kind)
	}
	gauge(m.segments, r.SegmentsDegraded, "degraded")
	gauge(m.segments, r.SegmentsAtRisk, "at_risk")
	gauge(m.segments, r.SegmentsLost, "lost")
	for d := range view.AllDevices() {
		var slow uint64
		if d.State == state.DeviceLimping {
			slow = 1
		}
		gauge(m.slow, slow, fmt.Sprint(d.ID), fmt.Sprint(d.Server), d.Path)
	}
	for level, n := range r.CanLose {
		gauge(m.canLose, uint64(n), level)
	}
	gauge(m.badShards, uint64(m.s.Reports.Count()))
	gauge(m.servers, uint64(r.ServersUp), "up")
	gauge(m.servers, uint64(r.ServersDown), "down")
	var reachable uint64
	for _, member := range r.Members {
		if member.Reachable {
			reachable++
		}
	}
	gauge(m.members, reachable, "reachable")
	gauge(m.members, uint64(len(r.Members))-reachable, "unreachable")
	for st, n := range m.countDevices(view) {
		gauge(m.devices, n, st.String())
	}
	gauge(m.bytes, r.TotalBytes, "total")
	gauge(m.bytes, r.UsedBytes, "used")
	gauge(m.bytes, r.ReservedBytes, "reserved")
	gauge(m.bytes, r.OtherBytes, "other")
	gauge(m.bytes, usage{r.TotalBytes, r.UsedBytes, r.ReservedBytes, r.OtherBytes}.free(), "free")
}

// countDevices has an entry for every state.
func (m *cellMetrics) countDevices(view *state.View) map[state.DeviceState]uint64 {
	counts := map[state.DeviceState]uint64{state.DeviceUp: 0, state.DeviceLimping: 0, state.DeviceDraining: 0, state.DeviceDown: 0, state.DeviceDead: 0}
	for d := range view.AllDevices() {
		switch {
		case d.State == state.DeviceDead && replaced(view, &d):
		case d.State != state.DeviceDead && !m.s.Alive.Present(d.Server):
			counts[state.DeviceDown]++
		default:
			counts[d.State]++
		}
	}
	return counts
}

// countKinds counts conditions by kind. The known kinds have an entry even if it is 0.
func countKinds(list []condition, known []string) map[string]uint64 {
	counts := map[string]uint64{}
	for _, kind := range known {
		counts[kind] = 0
	}
	for _, c := range list {
		counts[c.kind]++
	}
	return counts
}

// healthCode is the exit code that strake status derives from a reply.
func healthCode(r *pb.StatusReply) uint64 {
	switch {
	case r.SegmentsAtRisk > 0 || r.SegmentsLost > 0:
		return 2
	case len(r.Problems) > 0:
		return 1
	}
	return 0
}
