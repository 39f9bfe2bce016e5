package metrics

import (
	"github.com/prometheus/client_golang/prometheus"

	"strake/client"
	"strake/internal/network/rdma"
	"strake/internal/telemetry"
	"strake/proto/blocksum/mismatch"
)

type collector struct {
	meter       *client.Meter
	connections prometheus.Collector
	mismatches  prometheus.Collector
	all         []*prometheus.Desc

	done, failed, bytes, times                          *prometheus.Desc
	hedged, degraded, replies, queued, throttled, paced *prometheus.Desc
}

// NewCollector returns a Prometheus collector for a meter's counts, by volume and class, and for the process's data
// connections and block mismatches.
func NewCollector(meter *client.Meter) prometheus.Collector {
	c := &collector{meter: meter, connections: telemetry.Connections("strake_client_", &rdma.Dialed)}
	c.mismatches = telemetry.CountersBy("strake_client_block_mismatches_total", "Reads in which this process found wrong blocks.", "cause", mismatch.Found.All)
	desc := func(name, help string, more ...string) *prometheus.Desc {
		d := prometheus.NewDesc("strake_client_"+name, help, append([]string{"volume", "class"}, more...), nil)
		c.all = append(c.all, d)
		return d
	}
	c.done = desc("operations_total", "Calls that succeeded.", "op")
	c.failed = desc("failures_total", "Calls that failed.", "op")
	c.bytes = desc("bytes_total", "Bytes transferred by successful calls, excluding parity.", "op")
	c.times = desc("operation_seconds", "Latency of successful calls, as seen by the caller.", "op")
	c.hedged = desc("hedged_reads_total", "Reads that sent hedged requests because a shard was slow.")
	c.degraded = desc("degraded_reads_total", "Reads that reconstructed data from parity.")
	c.replies = desc("replies_total", "Chunk server replies to reads and appends.")
	c.queued = desc("queue_seconds_total", "Time that reads and appends spent in device queues, as reported by chunk servers.")
	c.throttled = desc("throttled_seconds_total", "Device queue time during which the class was throttled by its limit.")
	c.paced = desc("paced_seconds_total", "Time that writes were blocked by the memory limit or by the volume's rate limit.")
	return c
}

// Describe implements prometheus.Collector.
func (c *collector) Describe(ch chan<- *prometheus.Desc) {
	c.connections.Describe(ch)
	c.mismatches.Describe(ch)
	for _, d := range c.all {
		ch <- d
	}
}

// Collect implements prometheus.Collector.
func (c *collector) Collect(ch chan<- prometheus.Metric) {
	c.connections.Collect(ch)
	c.mismatches.Collect(ch)
	for _, u := range c.meter.Usage() {
		c.operations(ch, u.Reads, u.Volume, u.Class, "read")
		c.operations(ch, u.Writes, u.Volume, u.Class, "write")
		c.operations(ch, u.Flushes, u.Volume, u.Class, "flush")
		c.operations(ch, u.Clears, u.Volume, u.Class, "clear")
		ch <- counter(c.hedged, float64(u.Hedged), u.Volume, u.Class)
		ch <- counter(c.degraded, float64(u.Degraded), u.Volume, u.Class)
		ch <- counter(c.replies, float64(u.Replies), u.Volume, u.Class)
		ch <- counter(c.queued, u.Queued.Seconds(), u.Volume, u.Class)
		ch <- counter(c.throttled, u.Throttled.Seconds(), u.Volume, u.Class)
		ch <- counter(c.paced, u.Paced.Seconds(), u.Volume, u.Class)
	}
}

// operations emits the metrics for one kind of call, unless there were no such calls.
func (c *collector) operations(ch chan<- prometheus.Metric, o client.Operations, labels ...string) {
	if o.Done+o.Failed == 0 {
		return
	}
	ch <- counter(c.done, float64(o.Done), labels...)
	ch <- counter(c.failed, float64(o.Failed), labels...)
	ch <- counter(c.bytes, float64(o.Bytes), labels...)
	ch <- telemetry.Histogram(c.times, o.Times, o.Took, client.BucketEnd, labels...)
}

func counter(desc *prometheus.Desc, n float64, labels ...string) prometheus.Metric {
	return prometheus.MustNewConstMetric(desc, prometheus.CounterValue, n, labels...)
}
