// Package dashboards tests the Grafana dashboards in deploy/dashboards: their structure, and with
// `make test-dashboards` their queries, against Prometheus scraping a cell of processes.
package dashboards
