// Package cases defines the loads that `strake bench` can run and selects them by name.
// Scripts read these names, so they do not change.
package cases
