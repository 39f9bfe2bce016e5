// Package transfer copies between volumes and the sources and targets of package hostio.
// Both directions keep thin data thin: holes are neither read nor stored, so a copy takes
// time and space in proportion to its data. It prints nothing and handles no signals.
//
// This package is frozen and not for users. Its released names are kept for compatibility, but new code
// belongs in an internal package.
package transfer
