package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"strake/internal/network/rdma"
)

// Connections exports a tally of data connections, under names that begin with prefix.
func Connections(prefix string, tally *rdma.Tally) prometheus.Collector {
	labels := []string{"transport", "reason"}
	return connections{tally,
		prometheus.NewDesc(prefix+"connections", "Open data connections, by transport and, for TCP, why RDMA is not used.", labels, nil),
		prometheus.NewDesc(prefix+"connections_opened_total", "Data connections opened, by transport and, for TCP, why RDMA is not used.", labels, nil)}
}

type connections struct {
	tally       *rdma.Tally
	open, total *prometheus.Desc
}

func (c connections) Describe(ch chan<- *prometheus.Desc) {
	ch <- c.open
	ch <- c.total
}

func (c connections) Collect(ch chan<- prometheus.Metric) {
	for _, n := range c.tally.Counts() {
		ch <- prometheus.MustNewConstMetric(c.open, prometheus.GaugeValue, float64(n.Open), n.Transport(), string(n.Reason))
		ch <- prometheus.MustNewConstMetric(c.total, prometheus.CounterValue, float64(n.Total), n.Transport(), string(n.Reason))
	}
}
