// Package packed recognizes archives and compressed streams, and decompresses the latter. It also
// finds the size of a file that an import stores in another form.
package packed
