package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"strake/proto/blocksum/mismatch"
)

// Mismatches exports a tally of block mismatches as a counter by cause.
func Mismatches(name, help string, tally *mismatch.Tally) prometheus.Collector {
	return mismatches{tally, prometheus.NewDesc(name, help, []string{"cause"}, nil)}
}

type mismatches struct {
	tally *mismatch.Tally
	desc  *prometheus.Desc
}

func (m mismatches) Describe(ch chan<- *prometheus.Desc) { ch <- m.desc }

func (m mismatches) Collect(ch chan<- prometheus.Metric) {
	for _, cause := range mismatch.Causes {
		ch <- prometheus.MustNewConstMetric(m.desc, prometheus.CounterValue, float64(m.tally.Count(cause)), string(cause))
	}
}
