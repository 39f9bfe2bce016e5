// Package packed recognizes archives and compressed streams, and decompresses the latter.
package packed
