package telemetry

import (
	"iter"

	"github.com/prometheus/client_golang/prometheus"
)

// CountersBy exports counts that are kept elsewhere as a counter with one label. Each scrape iterates over them.
func CountersBy[K ~string](name, help, label string, counts iter.Seq2[K, uint64]) prometheus.Collector {
	desc := prometheus.NewDesc(name, help, []string{label}, nil)
	return prometheus.CollectorFunc(func(metrics chan<- prometheus.Metric) {
		for key, count := range counts {
			metrics <- prometheus.MustNewConstMetric(desc, prometheus.CounterValue, float64(count), string(key))
		}
	})
}
