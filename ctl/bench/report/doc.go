// Package report holds the results of benchmarks and renders them as text and as an HTML
// page with plots. The JSON names and their meanings do not change; new ones may be added.
// The same result always renders to the same bytes.
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
package report
