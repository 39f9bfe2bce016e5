// Package tarfmt encodes the tar headers and the padding of a dataset.
//
// It exists beside archive/tar because the bytes are part of the dataset format: a
// reader finds a member's header from its name and size, and a new version rewrites
// headers in place, so their length must never change with the Go release. The package
// has no state.
package tarfmt
