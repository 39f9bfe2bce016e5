package telemetry

import (
	"github.com/prometheus/client_golang/prometheus"

	"strake/internal/identity"
)

// certificateCollector reports when a daemon's credentials expire.
type certificateCollector struct{ own *identity.Credentials }

func certificateExpiry() *prometheus.Desc {
	return prometheus.NewDesc("strake_certificate_expiry_timestamp_seconds",
		"When the daemon's own certificate, or the last of its CAs, expires.", []string{"certificate"}, nil)
}

// Describe implements prometheus.Collector.
func (certificateCollector) Describe(to chan<- *prometheus.Desc) { to <- certificateExpiry() }

// Collect implements prometheus.Collector.
func (c certificateCollector) Collect(to chan<- prometheus.Metric) {
	if c.own == nil {
		return
	}
	var last int64
	for _, ca := range c.own.CAs() {
		last = max(last, ca.NotAfter.Unix())
	}
	to <- prometheus.MustNewConstMetric(certificateExpiry(), prometheus.GaugeValue, float64(c.own.Leaf().NotAfter.Unix()), "own")
	to <- prometheus.MustNewConstMetric(certificateExpiry(), prometheus.GaugeValue, float64(last), "ca")
}
