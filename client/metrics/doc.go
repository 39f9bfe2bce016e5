// Package metrics exports the counts of a client.Meter to Prometheus:
//
//	meter := &client.Meter{}
//	prometheus.MustRegister(metrics.NewCollector(meter))
//	cell, err := client.Dial(ctx, client.Config{Addresses: addresses, Meter: meter})
//
// The collector reads the meter at each scrape and is safe for concurrent use.
// docs/reference/metrics.md lists the metrics. The package is separate from client so that
// programs without metrics do not link Prometheus.
package metrics
