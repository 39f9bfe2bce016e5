// Package report holds the results of benchmarks and renders them as text and as an HTML
// page with plots. The JSON names and their meanings do not change; new ones may be added.
// The same result always renders to the same bytes.
package report
