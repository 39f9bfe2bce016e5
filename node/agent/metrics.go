package agent

import (
	"time"

	"github.com/prometheus/client_golang/prometheus"

	"strake/client/metrics"
	"strake/node/agent/cache"
	"strake/node/peers"
)

// Collectors returns the agent's Prometheus metrics, and the storage latencies of its
// connection to the cell. docs/reference/metrics.md lists them.
func (s *Server) Collectors() []prometheus.Collector {
	s.metered.Store(true)
	return []prometheus.Collector{collector{s}, metrics.NewCollector(s.cfg.Client.Meter)}
}

// collector reads the server's counters at each scrape.
type collector struct{ server *Server }

// Describe implements prometheus.Collector. It describes nothing, because the set of
// metrics depends on the jobs and the cache.
func (collector) Describe(chan<- *prometheus.Desc) {}

// Collect implements prometheus.Collector.
func (c collector) Collect(ch chan<- prometheus.Metric) {
	for name, j := range c.server.jobs.all() {
		collectJob(ch, name, j)
	}
	held := c.server.quotas.inUse()
	ch <- gauge("strake_agent_connections", "Connected applications.", held[connections])
	ch <- gauge("strake_agent_handles", "Handles that applications have open.", held[handles])
	ch <- gauge("strake_agent_buffer_bytes", "Shared memory that applications have registered.", held[mappedBytes])
	if b := c.server.burst; b != nil {
		ch <- gauge("strake_agent_undrained_bytes", "Checkpoint data in the burst buffer that waits to be drained.", b.Pending())
	}
	if n := c.server.cache; n.enabled() {
		stats := n.store.Stats()
		collectCache(ch, stats)
		collectPeers(ch, c.server.peerStats(stats))
	} else if n.problem != nil {
		collectCache(ch, cache.Stats{Problem: n.problem})
	}
}

func collectJob(ch chan<- prometheus.Metric, name string, j *job) {
	counter := func(metric, help string, n float64) {
		ch <- prometheus.MustNewConstMetric(prometheus.NewDesc(metric, help, []string{"job_name"}, nil), prometheus.CounterValue, n, name)
	}
	counter("strake_agent_stall_seconds_total", "Time that training waited for data.", time.Duration(j.stalled.Load()).Seconds())
	counter("strake_agent_read_seconds_total", "Time that read requests took, whether or not training waited for them.", time.Duration(j.readWait.Load()).Seconds())
	counter("strake_agent_read_bytes_total", "Bytes that applications read.", float64(j.readBytes.Load()))
	counter("strake_agent_written_bytes_total", "Bytes that applications wrote.", float64(j.writtenBytes.Load()))
	counter("strake_agent_requests_total", "Requests from applications.", float64(j.requests.Load()))
	counter("strake_agent_failures_total", "Requests that failed.", float64(j.failures.Load()))
}

func collectCache(ch chan<- prometheus.Metric, s cache.Stats) {
	var failing int64
	if s.Problem != nil {
		failing = 1
	}
	ch <- gauge("strake_cache_failing", "1 while the cache disk is full or failing.", failing)
	ch <- gauge("strake_cache_capacity_bytes", "Size of the node cache.", s.CapacityBytes)
	ch <- gauge("strake_cache_used_bytes", "Data in the node cache.", s.UsedBytes)
	ch <- gauge("strake_cache_pinned_bytes", "Space set aside for pinned snapshots.", s.PinnedBytes)
	ch <- counter("strake_cache_hit_bytes_total", "Bytes of snapshots read from the node cache.", s.HitBytes)
	ch <- counter("strake_cache_miss_bytes_total", "Bytes of snapshots read from the cell.", s.MissBytes)
	ch <- counter("strake_cache_evicted_bytes_total", "Bytes evicted from the node cache.", s.EvictedBytes)
	ch <- counter("strake_cache_corrupt_reads_total", "Cache reads that failed their checksum and went to the cell.", s.CorruptReads)
	ch <- counter("strake_cache_disk_errors_total", "Reads and writes that the cache disk failed.", s.DiskErrors)
}

func collectPeers(ch chan<- prometheus.Metric, s peers.Stats) {
	ch <- counter("strake_cache_peer_bytes_total", "Bytes that prefetches took from other agents.", s.PeerBytes)
	ch <- counter("strake_cache_cell_bytes_total", "Bytes that prefetches took from the cell.", s.CellBytes)
	ch <- counter("strake_cache_served_bytes_total", "Bytes sent to other agents.", s.ServedBytes)
	ch <- counter("strake_cache_rejected_leaves_total", "Leaves that did not match their tag's digest.", s.RejectedLeaves)
	ch <- counter("strake_cache_peer_failures_total", "Times that a prefetch left a peer that was slow, gone or without the data.", s.FailedTransfers)
}

func counter(name, help string, n int64) prometheus.Metric {
	return prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), prometheus.CounterValue, float64(n))
}

func gauge(name, help string, n int64) prometheus.Metric {
	return prometheus.MustNewConstMetric(prometheus.NewDesc(name, help, nil, nil), prometheus.GaugeValue, float64(n))
}
