// Package transfer copies between volumes and the sources and targets of package hostio.
// Both directions keep thin data thin: holes are neither read nor stored, so a copy takes
// time and space in proportion to its data. It prints nothing and handles no signals.
package transfer
