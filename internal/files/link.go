package files

import "context"

// Link joins package client to the file system. A client.Cell embeds one, and so gains the unexported methods that CellOf
// and OpenPlain ask for. That adds nothing to the client's API, where every name is kept for good, and passing those
// functions anything else does not compile.
//
// V is the client's own type for an open volume, which this package cannot import.
type Link[V any] struct {
	cell Cell
	open func(ctx context.Context, name string, o OpenOptions) (V, error)
}

// NewLink returns the Link of a cell. open is Cell.Open without the conversion of its result.
func NewLink[V any](cell Cell, open func(ctx context.Context, name string, o OpenOptions) (V, error)) Link[V] {
	return Link[V]{cell, open}
}

func (l Link[V]) linkedCell() Cell { return l.cell }

func (l Link[V]) openPlain(ctx context.Context, name string, o OpenOptions) (V, error) {
	return l.open(ctx, name, o)
}

// Linked is a type that embeds a Link, as *client.Cell does.
type Linked[V any] interface {
	linkedCell() Cell
	openPlain(ctx context.Context, name string, o OpenOptions) (V, error)
}

// CellOf returns the Cell of a *client.Cell.
func CellOf[V any](cell Linked[V]) Cell { return cell.linkedCell() }

// OpenPlain opens one of a file system's volumes as a *client.Volume. It is for archives, which store them like any other.
func OpenPlain[V any](ctx context.Context, cell Linked[V], name string, o OpenOptions) (V, error) {
	return cell.openPlain(ctx, name, o)
}
