package status

import "github.com/prometheus/client_golang/prometheus"

// RebuildMetrics returns the collector of what `strake rebuild status` reports. Only the
// leader exports it.
func (rp *Reporter) RebuildMetrics() prometheus.Collector {
	desc := func(name, help string, labels ...string) *prometheus.Desc {
		return prometheus.NewDesc("strake_rebuild_"+name, help, labels, nil)
	}
	pending := desc("pending_bytes", "Shard data that must be rebuilt because it is lost, or moved because its device is draining.", "cause")
	running := desc("tasks", "Rebuild tasks that are running.")
	eta := desc("eta_seconds", "Estimated time until nothing is pending; 0 if nothing is, or if it is unknown.")
	unplaced := desc("unplaced_segments", "Segments with a lost shard that no device can take.")
	bytes := desc("bytes_total", "Shard data rebuilt under this leader.")
	shards := desc("shards_total", "Shards rebuilt elsewhere or repaired in place, and failed attempts, under this leader.", "result")
	return prometheus.CollectorFunc(func(ch chan<- prometheus.Metric) {
		if !rp.Leading() {
			return
		}
		export := func(d *prometheus.Desc, kind prometheus.ValueType, n uint64, labels ...string) {
			ch <- prometheus.MustNewConstMetric(d, kind, float64(n), labels...)
		}
		r := rp.rebuildProgress()
		export(pending, prometheus.GaugeValue, r.LostBytes, "lost")
		export(pending, prometheus.GaugeValue, r.MovingBytes, "draining")
		export(running, prometheus.GaugeValue, r.Running)
		export(eta, prometheus.GaugeValue, r.EtaS)
		export(unplaced, prometheus.GaugeValue, r.Homeless)
		export(bytes, prometheus.CounterValue, r.RebuiltBytes)
		export(shards, prometheus.CounterValue, r.RebuiltShards, "rebuilt")
		export(shards, prometheus.CounterValue, r.RepairedShards, "repaired")
		export(shards, prometheus.CounterValue, r.Failed, "failed")
	})
}
