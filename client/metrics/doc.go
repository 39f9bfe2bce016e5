// Package metrics gives Prometheus what a client.Meter counted:
//
//	meter := &client.Meter{}
//	prometheus.MustRegister(metrics.NewCollector(meter))
//	cell, err := client.Dial(ctx, client.Config{Addresses: addresses, Meter: meter})
//
// It owns the metrics' names (docs/metrics.md), and counts nothing itself: the meter is
// read at each scrape. It stands apart from package client so that a program which wants
// no metrics does not link Prometheus. Safe for concurrent use.
package metrics
