// Package cases defines the loads that `strake bench` can run and selects them by name.
// Scripts read these names, so they do not change.
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
package cases
