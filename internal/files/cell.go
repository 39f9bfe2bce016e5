package files

import (
	"context"
	"errors"

	"strake/internal/files/filespb"
)

// Cell is a session with a cell.
type Cell interface {
	// Open opens TENANT/VOLUME[@SNAPSHOT]. It never takes a lease by force.
	Open(ctx context.Context, name string, o OpenOptions) (Volume, error)
	// Meta reaches the metadata leader.
	Meta() filespb.FileSystemsClient
	// Call sends a request to the chunk server with a control address, once.
	Call(ctx context.Context, address string, r *filespb.Request) (*filespb.Reply, error)
}

// CellOf returns the Cell of a *client.Cell, whose API must not name the types of this package.
func CellOf(cell interface{ FileBackend() any }) Cell { return cell.FileBackend().(Cell) }

// OpenOptions configure Cell.Open.
type OpenOptions struct {
	Write bool
	// Data is for a data volume. It reads nothing ahead, and fails with ErrHole where other volumes return zeros.
	Data bool
}

// ErrHole is the error for a block that a data volume does not have, or not yet as far as the handle knows.
var ErrHole = errors.New("the blocks are not stored")

// Position is a point in a volume's log.
type Position struct{ Epoch, Seq uint64 }

// Before reports whether p is earlier than q, if both were flushed.
func (p Position) Before(q Position) bool { return p.Seq < q.Seq }

// Volume is an open volume, as client.Volume documents it. Offsets and lengths are in bytes.
type Volume interface {
	ReadAt(ctx context.Context, p []byte, off int64) error
	WriteAt(ctx context.Context, p []byte, off int64) error
	WriteDurable(ctx context.Context, p []byte, off int64) error
	Discard(ctx context.Context, off, n int64) error
	Flush(ctx context.Context) error
	// Position covers the writes that were acknowledged, or those of a snapshot.
	Position() Position
	CatchUp(ctx context.Context, to Position) error
	// Holds reports whether all of a range is stored. It reads only the volume's map.
	Holds(ctx context.Context, off, n int64) (bool, error)
	// Err returns why a writer has stopped.
	Err() error
	Close(ctx context.Context) error
}
