package hostio

import "io"

// NewStream returns a source of a known size whose bytes from offset on come from r. It presents
// the bytes before offset as a hole, for an import that skips them.
func NewStream(name string, size, offset int64, r io.ReadCloser) *Source {
	return &Source{Size: size, name: name, reader: r, closer: r, omitted: offset}
}
