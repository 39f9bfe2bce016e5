// Package telemetry provides the metrics that all processes share: a Prometheus endpoint with histograms, the Go
// runtime's metrics (including GC pauses), and the machine's network traffic.
//
// It owns the endpoint and reads the machine's counters. Each role supplies its own metrics as a prometheus.Collector
// that is called at each scrape, so that nothing is counted twice. There is no process-wide registry: each endpoint has
// its own.
//
// All functions are safe for concurrent use.
package telemetry
