// Package cases defines the loads that `strake bench` can run and selects them by name.
// Scripts read these names, so they do not change.
//
// This package is frozen and not for users: released names stay, and new code goes under internal.
package cases
