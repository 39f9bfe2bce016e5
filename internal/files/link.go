package files

import (
	"context"

	"strake/internal/privatefield"
)

// Backend is what a client.Cell has in its private field. V is the client's own type for an open volume,
// which this package cannot import.
type Backend[V any] interface {
	Cell
	// OpenPlain is Cell.Open without the conversion of its result.
	OpenPlain(ctx context.Context, name string, o OpenOptions) (V, error)
}

// CellOf returns the Cell of a *client.Cell.
func CellOf[B Cell](cell privatefield.Holder[B]) Cell { return *privatefield.In(cell) }

// OpenPlain opens one of a file system's volumes as a *client.Volume. It is for archives, which store them like any other.
func OpenPlain[B Backend[V], V any](ctx context.Context, cell privatefield.Holder[B], name string, o OpenOptions) (V, error) {
	return (*privatefield.In(cell)).OpenPlain(ctx, name, o)
}
